# The .deb and the .rpm. Sources are relative to the directory that packages.sh prepares.
# The package does not own /var/lib/meridian, so neither removing nor purging it deletes data.
name: meridian
arch: ${ARCH}
version: ${VERSION}
release: 1
section: database
maintainer: Meridian maintainers
license: Apache-2.0
description: |-
  etcd v3 server
  Meridian keeps its data in a file, a database or an object store.
  kube-apiserver, etcdctl and etcd's client libraries work unchanged.
depends: [systemd]
recommends: [ca-certificates]
rpm: {buildhost: localhost}
contents:
  - {src: usr/bin/meridian, dst: /usr/bin/meridian}
  - {src: meridian.service, dst: /usr/lib/systemd/system/meridian.service}
  - {src: meridian-host.service, dst: /usr/lib/systemd/system/meridian-host.service}
  - {src: meridian.sysusers, dst: /usr/lib/sysusers.d/meridian.conf, file_info: {mode: 0644}}
  - {dst: /etc/meridian, type: dir}
  # These files may hold credentials. systemd reads them as root.
  - {src: meridian.env, dst: /etc/meridian/meridian.env, type: config|noreplace, file_info: {mode: 0600}}
  - {src: host.env, dst: /etc/meridian/host.env, type: config|noreplace, file_info: {mode: 0600}}
  - {dst: /usr/share/doc/meridian, type: dir}
  - {src: usr/share/doc/meridian/*, dst: /usr/share/doc/meridian/}
  - {src: usr/share/man/man1/*, dst: /usr/share/man/man1/}
  - {src: usr/share/bash-completion/completions/meridian, dst: /usr/share/bash-completion/completions/}
  - {src: usr/share/fish/vendor_completions.d/meridian.fish, dst: /usr/share/fish/vendor_completions.d/}
  - {src: usr/share/zsh/site-functions/_meridian, dst: /usr/share/zsh/vendor-completions/, packager: deb}
  - {src: usr/share/zsh/site-functions/_meridian, dst: /usr/share/zsh/site-functions/, packager: rpm}
scripts: {postinstall: postinstall.sh, preremove: preremove.sh, postremove: postremove.sh}
