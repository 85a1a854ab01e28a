// Command judge holds all judges of Meridian: `judge AREA [flags]`.
package main

import "conformance/harness/runner"

func main() { runner.Main(areas, inAccounts) }
