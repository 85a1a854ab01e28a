// Package services compares Lock, Election and the remaining Maintenance and Cluster calls on a real etcd and Meridian. Then
// many clients contend for one lock and one election on each, through the services and the official client.
package services

import (
	"context"
	"embed"
	"flag"
	"slices"
	"strings"

	"conformance/harness/beside"
	"conformance/harness/options"
)

//go:embed scripts
var files embed.FS

// Main is the area services.
func Main(context.Context) error {
	contenders := flag.Int("contenders", 20, "how many clients contend")
	programs := beside.Programs(options.Parse(nil).Meridian)
	scripts, err := beside.ReadScripts(files)
	if err != nil {
		return err
	}
	// A store that nothing was written to takes no room in Meridian, and a zero is not shown.
	report := &beside.Report{Masks: []beside.Mask{beside.NewMask("Status", `(?m)^dbSizeInUse:.*\n`, "")}}
	for _, script := range scripts {
		if options.InAccount() {
			script.Requests = forAccounts(script.Requests)
		}
		if err := report.Run(programs, script); err != nil {
			return err
		}
	}
	if err := contend(report, programs, *contenders); err != nil {
		return err
	}
	return report.Verdict()
}

// forAccounts ends a script before it changes a member or the version. An account refuses that, because the service runs its
// members. And it raises CORRUPT for no member, which is all that a tenant can do.
func forAccounts(requests []beside.Request) []beside.Request {
	for i := range requests {
		requests[i].Line = strings.Replace(requests[i].Line, "memberID:1 alarm:CORRUPT", "memberID:0 alarm:CORRUPT", 1)
	}
	end := slices.IndexFunc(requests, func(r beside.Request) bool {
		return strings.HasPrefix(r.Line, "Cluster/MemberUpdate ID:{member_id}") ||
			strings.HasPrefix(r.Line, "Maintenance/Downgrade action:ENABLE")
	})
	if end < 0 {
		return requests
	}
	return requests[:end]
}
