# shellcheck shell=bash
# shellcheck disable=SC2034 # Some variables are used only in .ci/steps.
# The environment of every step, and the commands of .ci/steps that take more than a line. They run
# in the root of the repository, and end at the first failure.

. conformance/go-env.sh
export CARGO_TERM_COLOR=never COSMOS_DISABLE_IMDS=1 PROPTEST_RNG_SEED=$GATE_SEED
# Tests leave their logs and databases in place. The runner removes those of a step that passes.
export KEEP_FILES=1

last_release=33922240
level_5_release=c723b8ad
debug=${MERIDIAN:-$PWD/target/ci/meridian}
release=${MERIDIAN:-$PWD/target/release/meridian}
images=$PWD/target/ci/images
old=${OLD_MERIDIAN:-$PWD/target/ci/$last_release/meridian}
older=$PWD/target/ci/$level_5_release/meridian
# The user `postgres` must be able to read it, which it may not in a home directory.
newest_postgres=/opt/meridian-postgresql-18

# --- installing and building

debian() { # PACKAGE...
  local package missing=()
  for package; do
    [[ $(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null) == installed ]] || missing+=("$package")
  done
  ((${#missing[@]} > 0)) || return 0

  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}"
}

install_basics() { debian ca-certificates curl iproute2 jq mount openssl umoci; }

# The workspace of bench/ may read the go.mod of more modules than conformance/ alone does.
download_go_modules() {
  go -C conformance mod download
  go -C bench list -deps -test ./... >/dev/null
}

# `cargo build` would compile the dependencies again, with other features than the tests have.
build_debug() {
  [[ -z ${MERIDIAN:-} ]] || return 0
  cargo test --no-run

  # A later call of Cargo may replace its own link while a step starts the program.
  mkdir -p target/ci
  ln -f target/debug/meridian "$debug"
}

# One build serves all long runs of the simulator: a planted fault is off until it is asked for.
optimised_sim() { cargo "$@" --profile sim -p sim --features planted; }

build_release() { [[ -n ${MERIDIAN:-} ]] || cargo build --locked --release; }

# The static programs of a release, in its images. A program in MERIDIAN is packed by the judge.
build_images() {
  [[ -z ${MERIDIAN:-} ]] || return 0
  deploy/release/build.sh --arch "$(uname -m)" --optimise plain --out "$images"
  tar -xf "$images"/*.tar.gz -C "$images" --strip-components=1 bin/meridian
}

build_old() { # COMMIT PROGRAM
  [[ ! -x $2 ]] || return 0
  git archive --prefix=old/ "$1" | tar -x -C "$TMPDIR"
  (cd "$TMPDIR/old" && cargo build --locked --profile fast-build --bin meridian)
  install -D "$TMPDIR/old/target/fast-build/meridian" "$2"
}

install_deploy_tools() {
  debian procps systemd
  conformance/build-tools.sh etcdctl
  conformance/build-kubernetes.sh kube-apiserver kubectl kubeadm
  conformance/backends/objectstore/install.sh seaweedfs
  deploy/azure/check/models.sh
  deploy/azure/bicep.sh --version
  conformance/alerts/install.sh
}

install_vm_tools() {
  debian debootstrap e2fsprogs qemu-system-x86
  deploy/release/vm/run.sh --install
}

# Debian has only one major version. This needs micromamba.
install_newest_postgres() {
  [[ -x $newest_postgres/bin/postgres ]] ||
    micromamba create --quiet --yes --prefix "$newest_postgres" --channel conda-forge postgresql=18
}

# --- linters

lint_rust() {
  cargo fmt --all --check
  rustfmt --check --edition 2024 bench/storage/src/main.rs
  cargo clippy --quiet --workspace --all-targets -- -D warnings
}

# It takes the time that the build of the tests leaves.
lint_controller() {
  cargo fmt --manifest-path controller/Cargo.toml --check
  nice cargo clippy --manifest-path controller/Cargo.toml --quiet --locked --all-targets -- -D warnings
}

lint_go() {
  git ls-files '*.go' | xargs gofmt -l | diff /dev/null -
  GOGC=400 go -C conformance vet ./...
  GOGC=400 go -C bench vet ./...
}

lint_shell() {
  debian shellcheck
  git ls-files '*.sh' .ci ':!.ci/steps' ':!.ci/paths' conformance/judge dashboard/run |
    xargs shellcheck --external-sources --source-path=SCRIPTDIR:conformance
}

lint_workflows() {
  debian shellcheck
  conformance/build-module.sh github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
  conformance/bin/actionlint
  deploy/release/publish.sh --check "v$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)"
}

lint_dependencies() {
  command -v cargo-deny || cargo install --locked cargo-deny@0.20.2
  cargo deny --offline check bans licenses sources
}

# --- checks

# After `cargo test`, the tests of a single crate compile none of its dependencies.
check_features() {
  local manifest built
  for manifest in crates/*/Cargo.toml; do
    built=$(cargo test --no-run --manifest-path "$manifest" --message-format json |
      jq -r --arg own "$manifest" 'select(.fresh == false and (.manifest_path | endswith($own) | not)).target.name')
    [[ -n $built ]] || continue
    echo "$manifest alone compiles ${built//$'\n'/, } again: see test-features/src/lib.rs"
    return 1
  done
}

# The workspace of bench/ holds both Go modules.
test_go() { env -u MERIDIAN go -C bench test -vet=off -count=1 ./... ../conformance/...; }

judge() { conformance/bin/judge "$@" -installed; }
quick() { judge "$@" -meridian "$debug" -seed "$GATE_SEED" -quick; }
full() { judge "$@" -meridian "$release" -seed "$LONG_SEED" ${QUICK:+-quick}; }
upgrade() { judge "${@:2}" -meridian "$1" -roll "$release" -seed "$LONG_SEED"; }
on_nodes() {
  local from=(-meridian "$images/meridian" -images "$images")
  [[ -z ${MERIDIAN:-} ]] || from=(-meridian "$MERIDIAN")
  judge "$@" "${from[@]}" ${QUICK:+-quick}
}
browser() { MERIDIAN=$1 dashboard/run test "${@:2}"; }

# The gate plays a few short scripts. `operator-scripts` plays them all.
gate_scripts=(conformance/operator/scripts/{old-directory-put-back,repair-of-torn-database,drill-of-a-service,second-conversion,flag-outdated-after-move})
operate() { conformance/operator/run --meridian "$debug" --no-shrink "$@"; }
fail_over() { conformance/operator/run-failovers --meridian "$@"; }

# It takes the time that the other lanes leave.
simulate() { nice -n 19 target/debug/sim --from "$GATE_SEED" "$@"; }

check_packages() {
  debian ca-certificates debootstrap fish mandoc rpm umoci zsh
  deploy/release/build.sh --arch "$(uname -m)"
  deploy/release/check.sh --arch "$(uname -m)"
}
