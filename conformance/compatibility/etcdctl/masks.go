package etcdctl

import (
	"conformance/harness/beside"
)

// masks hide times, random ids and measurements of the storage engine, but nothing that a client could rely on. A value that is
// zero on one side only remains a difference.
var masks = []beside.Mask{
	// The client's own log and messages.
	beside.NewMask("", `"ts":"[^"]*"`, `"ts":"…"`),
	beside.NewMask("", `\d{4}/\d\d/\d\d \d\d:\d\d:\d\d`, "DATE"),
	beside.NewMask("", `took"?[ :=]*"?[0-9.]+[nµm]?s"?`, "took …"),
	beside.NewMask("", `(127\.0\.0\.1:)\d+(->127\.0\.0\.1:)\d+`, "$1…$2…"),
	beside.NewMask("", `0x[0-9a-f]+`, "ADDRESS"),
	beside.NewMask("", `(LocalAddr: ')[^']*(')`, "${1}…${2}"),
	// Raft's numbers, sizes.
	beside.NewMask("", `(?i)("?(?:raft_?term|raft_?index|raft_?applied_?index|db_?size|db_?size_?in_?use)"?\s*:\s*)[1-9]\d*`, "${1}…"),
	beside.NewMask(": endpoint status", `(, )[\d.]+ [kMG]?B, [\d.]+ [kMG]?B, \d+%, `, "${1}SIZE, SIZE, SHARE, "),
	beside.NewMask(": endpoint status", `((?:true|false), (?:true|false)), [1-9]\d*, [1-9]\d*, [1-9]\d*`, "$1, TERM, INDEX, APPLIED"),
	beside.NewMask(": endpoint status.* -w table", `[\d.]+ [kMG]?B │ [\d.]+ [kMG]?B │ \d+% │`, "SIZE │ SIZE │ SHARE │"),
	beside.NewMask(": endpoint status.* -w table", `((?:true|false) │ (?:true|false) │) [1-9]\d* │ [1-9]\d* │ [1-9]\d* │`, "$1 TERM │ INDEX │ APPLIED │"),
	beside.NewMask(": endpoint health", `\b\d[\d.]*[nµm]?s\b`, "TOOK"),
	// Time left.
	beside.NewMask("", `remaining\([1-9]\d*s\)`, "remaining(…)"),
	beside.NewMask(": lease timetolive", `("ttl":|"TTL" : )[1-9]\d*`, "${1}…"),
	beside.NewMask(": lease timetolive", `(?m)^(3: )[1-9]\d*$`, "${1}…"),
	// Tokens, and the hash of a snapshot file, which holds the engine's own records.
	beside.NewMask("", `\b[A-Za-z]{16}\.\d+\b`, "TOKEN"),
	beside.NewMask(": check", `(?m)^[^\n]*\r`, ""),
	beside.NewMask(": check", `(?m)^.*p/s.*$`, "PROGRESS"),
	beside.NewMask(": check", `\d+(\.\d+)?`, "N"),
	beside.NewMask(": etcdutl snapshot status", `(?m)^[0-9a-f]{1,8}, `, "HASH, "),
	beside.NewMask(": etcdutl snapshot status", `("[hH]ash" ?: ?)\d+`, "${1}HASH"),
	beside.NewMask(": etcdutl snapshot status", `│ [0-9a-f]{1,8} │`, "│ HASH │"),
	beside.NewMask(": etcdutl", `[\d.]+ [kM]B`, "SIZE"),
	beside.NewMask(": etcdutl", `("totalSize":|"Size" : )[1-9]\d*`, "${1}…"),
	beside.NewMask(": snapshot", `"size":"[^"]*"`, `"size":"…"`),
}

// known are the differences that are no fault.
var known = []beside.Known{
	{
		Request: "^learner: member (add two|list)", Got: `a file journal supports only one member|^exit|^MEMBER, started|^\(no line\)$|^$`,
		Reason: "a file journal supports only one member, so MemberAdd is refused; " +
			"etcd adds a learner that never starts",
	},
	{
		Request: "^quota: endpoint status -w json", Want: `"dbSize":`, Got: `"dbSizeQuota":1,`,
		Reason: "a store that nothing was written to takes no room, and a zero is left out of JSON",
	},
	{
		Request: "^check-perf: check perf --load", Want: verdict, Got: verdict,
		Reason: "the verdict is about the speed of this machine at that moment; that there is one is compared",
	},
}

const verdict = `^exit|^(PASS|FAIL)|too (high|low|long)|^\(no line\)$|^$`
