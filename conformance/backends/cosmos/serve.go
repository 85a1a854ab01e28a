package cosmos

import (
	"context"
	"flag"
	"fmt"
	"os"
	"time"

	"conformance/harness/options"
)

// Serve is the area cosmos-account: an account to try Meridian on, until the program is interrupted.
func Serve(ctx context.Context) error {
	consistency := flag.String("consistency", Strong, "Strong, BoundedStaleness, Session, …")
	delay := flag.Duration("delay", 5*time.Millisecond, "the time to the service and back")
	dir := flag.String("dir", os.TempDir(), "where the account's key is put")
	_ = flag.CommandLine.Parse(options.Arguments)
	service, err := Start(Options{Consistency: *consistency, Delay: *delay}, *dir)
	if err != nil {
		return err
	}
	defer service.Stop()

	// Each command carries its variables: without them, Meridian would ask the cloud's metadata address.
	fmt.Printf("COSMOS_DISABLE_IMDS=1 meridian cosmos init '%s'\n", service.JournalWithKey(""))
	fmt.Printf("COSMOS_DISABLE_IMDS=1 IDENTITY_ENDPOINT=%s IDENTITY_HEADER=%s meridian --journal='%s'\n",
		service.identity.endpoint, service.identity.header, service.Journal(""))
	<-ctx.Done()
	return nil
}
