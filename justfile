# Shortcuts. The checks are steps of .ci/run; docs/internals/testing.md says when to run which.

# The whole server under simulation: `just sim 10000`, `just sim --only 7 --trace`; see docs/internals/testing.md
sim *arguments='100':
    cargo run --quiet --profile sim --package sim -- {{arguments}}

# Binaries, packages, images and the chart for x86-64 and ARM, in target/dist: `just release --arch x86_64 --profile dev`
release *arguments:
    deploy/release/build.sh {{arguments}}

# The source package of HEAD, in target/package
package:
    deploy/package.sh
