// The dependencies and their versions are those of ../conformance/go.mod, through go.work.
module bench

go 1.27.0
