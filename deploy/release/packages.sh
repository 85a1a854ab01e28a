# shellcheck shell=bash disable=SC2154 # The variables are those of common.sh and of the caller.
# Packs the program ./usr/bin/meridian, which is for $arch, into the folder $staged.

build_nfpm() { "$root/conformance/build-module.sh" github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1; }

build_documentation() {
  local emulator=() doc=usr/share/doc/meridian
  is_native "$arch" || emulator=("qemu-$arch")
  local meridian=("${emulator[@]}" usr/bin/meridian)

  "${meridian[@]}" man usr/share/man/man1 >/dev/null
  gzip -9nf usr/share/man/man1/*.1
  mkdir -p usr/share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
  "${meridian[@]}" completion bash >usr/share/bash-completion/completions/meridian
  "${meridian[@]}" completion zsh >usr/share/zsh/site-functions/_meridian
  "${meridian[@]}" completion fish >usr/share/fish/vendor_completions.d/meridian.fish

  install -D -m 0644 "$root/LICENSE" "$doc/copyright"
  install -m 0644 "$root/deploy/prometheus/alerts.yaml" "$doc"
  python3 "$here/sbom.py" "$root/Cargo.toml" "$arch" usr/bin/meridian "$doc"
  cp "$doc/sbom.cdx.json" "$staged/$name-$arch.cdx.json"
}

build_packages() {
  local format unit
  archive -zf "$staged/$name-$arch.tar.gz" -C usr bin share
  cp "$root"/deploy/systemd/{meridian.sysusers,host.env} "$here"/scripts/* .
  for unit in meridian{,-host}.service; do
    sed 's#/usr/local/bin/#/usr/bin/#' "$root/deploy/systemd/$unit" >"$unit"
  done
  # A new installation has no certificates, so it starts with plain HTTP on loopback.
  sed -E '/^ETCD_/s#https://#http://#; s/^ETCD_(CERT_FILE|KEY_FILE|TRUSTED_CA_FILE|CLIENT_CERT_AUTH)=/#&/' \
    "$root/deploy/systemd/meridian.env" >meridian.env
  for format in deb rpm; do
    ARCH=$(debian_arch "$arch") VERSION=$version \
      nfpm package --config "$here/nfpm.yaml" --packager "$format" --target "$staged/$name-$arch.$format" >/dev/null
  done
}
