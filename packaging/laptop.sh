#!/bin/sh
# Builds an archive of the program for users' own computers in DIST, for each of PLATFORMS. make laptop runs it from the
# top of the repository and sets its variables.
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$DIST"
cp LICENSE "$work"
packaging/licenses.sh >"$work/THIRD_PARTY_LICENSES"

for platform in $PLATFORMS; do
	os=${platform%/*} arch=${platform#*/} program=muster
	[ "$os" != windows ] || program=muster.exe
	GOOS=$os GOARCH=$arch CGO_ENABLED=0 "$GO" build -ldflags '-s -w' -o "$work/$program" ./cmd/muster-laptop
	# The underscores keep the name apart from the patterns for the cluster's archives. Windows has tar too.
	tar -czf "$DIST/muster-laptop_${VERSION}_${os}_$arch.tar.gz" --owner=0 --group=0 --numeric-owner --mode=go=rX \
		-C "$work" "$program" LICENSE THIRD_PARTY_LICENSES
done
