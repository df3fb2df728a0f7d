# The packages for Debian (.deb) and Red Hat (.rpm). `cargo xtask dist` runs nfpm in a folder with these sources, and
# sets the variables.
name: tidings
arch: ${ARCH}
version: ${VERSION}
release: "1"
section: admin
priority: optional
maintainer: The tidings contributors
license: MIT OR Apache-2.0
description: |-
  tells you why something in your cluster broke
  tidings records every change in a cluster on one ordered, durable timeline,
  and names the change that probably caused a failure.
  Programs publish events over HTTP and follow them from any point.
recommends:
  - ca-certificates
overrides:
  deb:
    depends:
      - libc6 (>= ${GLIBC})
      - libgcc-s1 | libgcc1
  rpm:
    depends:
      - libc.so.6(GLIBC_${GLIBC})(64bit)
      - libgcc_s.so.1()(64bit)
      - /bin/sh
rpm:
  buildhost: localhost
  summary: Durable timeline of cluster events
scripts:
  postinstall: packaging/after-install.sh
  preremove: packaging/before-remove.sh
  postremove: packaging/after-remove.sh
# systemd creates the user, /var/lib/tidings and /run/tidings when the unit starts.
contents:
  # RPM removes only the directories of a package.
  - dst: /etc/tidings
    type: dir
    packager: rpm
  - dst: /usr/share/doc/tidings
    type: dir
    packager: rpm
  - src: tidings
    dst: /usr/bin/tidings
  - src: tidings.service
    dst: /usr/lib/systemd/system/tidings.service
  - src: packaging/tidings.toml
    dst: /etc/tidings/tidings.toml
    type: config|noreplace
  - src: man/*.gz
    dst: /usr/share/man/man1/
  - src: completions/tidings.bash
    dst: /usr/share/bash-completion/completions/tidings
  - src: completions/tidings.fish
    dst: /usr/share/fish/vendor_completions.d/tidings.fish
  - src: completions/_tidings
    dst: /usr/share/zsh/vendor-completions/_tidings
    packager: deb
  - src: completions/_tidings
    dst: /usr/share/zsh/site-functions/_tidings
    packager: rpm
  - src: README.md
    dst: /usr/share/doc/tidings/README.md
  - src: tidings.toml
    dst: /usr/share/doc/tidings/tidings.toml
  - src: packaging/copyright
    dst: /usr/share/doc/tidings/copyright
  - src: LICENSE-MIT
    dst: /usr/share/doc/tidings/LICENSE-MIT
  - src: LICENSE-APACHE
    dst: /usr/share/doc/tidings/LICENSE-APACHE
  - src: LICENSES-libraries.txt.gz
    dst: /usr/share/doc/tidings/LICENSES-libraries.txt.gz
