package cosmos

// Dump returns the JSON of all items, including recently replaced and deleted ones.
func (s *Service) Dump() (all []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, folder := range s.store.folders {
		for _, item := range folder {
			for _, version := range item {
				all = append(all, version.body...)
			}
		}
	}
	return all
}
