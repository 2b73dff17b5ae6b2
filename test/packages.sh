#!/bin/sh
# Installs those of Debian's packages that tests need and this host lacks; make test-full
# runs it before it builds. Where it may not install, it names them, and those tests are skipped.
missing=
for package in gcc libpmi2-0-dev mpich libmpich-dev openmpi-bin libopenmpi-dev libpmix-dev pkg-config \
	chromium libnss-extrausers qemu-system-x86 cpio iproute2 nftables python3 tzdata; do
	dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing="$missing $package"
done
[ -n "$missing" ] || exit 0
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
	echo "not installed, since that takes root and apt-get:$missing; tests that need them are skipped"
	exit 0
fi
echo "installing on this host, for the tests:$missing"
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --no-remove $missing ||
	echo "could not install:$missing; tests that need them are skipped"
