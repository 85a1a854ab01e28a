package metrics

import "conformance/harness/beside"

// known lists the metric families that only one of the servers has.
var known = []beside.Known{
	lacks("go_", "the Go runtime's: there is no garbage collector and there are no goroutines to measure"),
	lacks("promhttp_", "the Go library counting its own scrapes"),
	{Request: "^meridian_", Want: "^absent$", Reason: "Meridian's own; docs/reference/metrics.md has them"},
	lacks("etcd_server_go_version$", "there is no Go"),
	lacks("etcd_server_feature_enabled$", "no feature gate changes what Meridian does, so none is enabled or not"),
	lacks("etcd_grpc_proxy_", "the proxy is a program of its own"),
	lacks("etcd_debugging_store_", "the v2 store's; there is none"),
	lacks("etcd_debugging_disk_backend_commit_", "phases of a bbolt commit: rebalance, spill, write"),
	lacks("etcd_debugging_snap_save_marshalling_duration_seconds$",
		"a checkpoint is encoded while it is written; there is no such phase"),
	lacks("etcd_debugging_mvcc_db_compaction_keys_total$",
		"records are freed with their segment, and not counted one by one"),
	lacks("etcd_debugging_mvcc_db_compaction_last$", "the compaction histogram's count says whether there was one"),
	lacks("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds$",
		"index and history are compacted in the same step, whose pause is the other histogram's"),
	lacks("etcd_debugging_server_watch_send_loop_",
		"streams have no send loop: events are encoded when the client can receive them"),
	lacks("etcd_mvcc_db_open_read_transactions$", "a read holds an immutable view, which blocks nothing"),
}

// lacks allows Meridian to omit the families that match pattern.
func lacks(pattern, reason string) beside.Known {
	return beside.Known{Request: "^" + pattern, Got: "^absent$", Reason: reason}
}
