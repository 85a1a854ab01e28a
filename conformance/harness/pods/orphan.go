package pods

// Orphan does to the pod what the end of its kubelet does: its containers go on, but none is started again. Kill ends them.
func (p *Pod) Orphan() { p.end() }
