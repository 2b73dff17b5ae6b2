#!/bin/sh
# Builds the packages, archives and bills of materials of both architectures, the programs for laptops, the chart, and
# their checksums, in DIST.
# make release runs it from the top of the repository and sets its variables.
set -eu

case $HOST_ARCH in
amd64) other=arm64 triplet=aarch64-linux-gnu compiler=gcc-aarch64-linux-gnu ;;
arm64) other=amd64 triplet=x86_64-linux-gnu compiler=gcc-x86-64-linux-gnu ;;
esac

# need notes what to install if a command fails. The checks come first, because the build takes minutes.
missing=
need() {
	remedy=$1
	shift
	"$@" >/dev/null 2>&1 || missing="$missing
  $remedy"
}
need "gcc and libc6-dev, for muster-nvml and muster-pmix" packaging/can-build.sh nvml
need "$compiler and libc6-dev-$other-cross, for the same on $other" command -v "${CROSS_CC:-$triplet-gcc}"
need "pkg-config and libpmix-dev 4.1 or later, for muster-pmix" packaging/can-build.sh pmix
need "apt, to download libpmix for $other" command -v apt-get
need "micromamba, to download an old C library, Helm and Syft (https://mamba.readthedocs.io)" command -v micromamba
if [ -n "$missing" ]; then
	echo "cannot build a release. On Debian or Ubuntu, install:$missing" >&2
	exit 1
fi

mkdir -p "$CACHE"
work=$(mktemp -d -p "$CACHE")
trap 'rm -rf "$work"' EXIT

# Debian cannot install libpmix-dev for two architectures at once, so the other one is unpacked in the cache.
pmix=$CACHE/libpmix-$other
if [ ! -d "$pmix" ]; then
	mkdir "$work/lists"
	set -- -qq -o APT::Architecture=$other -o APT::Architectures=$other -o APT::Sandbox::User="$(id -un)" \
		-o Dir::State::Lists="$work/lists" -o Dir::State::status=/dev/null -o Dir::Cache="$work"
	if ! (cd "$work" && apt-get "$@" update && apt-get "$@" download libpmix-dev '^libpmix2(t64)?$'); then
		echo "cannot download libpmix-dev and libpmix2 for $other: add an APT source that has them, or unpack them in $pmix" >&2
		exit 1
	fi
	for package in "$work"/*.deb; do
		dpkg-deb --extract "$package" "$work/root"
	done
	mv "$work/root" "$pmix"
fi

# Released programs hold no paths of this host.
export GOFLAGS="${GOFLAGS:-} -trimpath"

rm -rf "$DIST"
for arch in "$HOST_ARCH" $other; do
	$MAKE deb rpm tar ARCH="$arch" DIST="$DIST" CROSS_ROOT="$pmix" STRICT=1

	# Syft reads the Go modules from the programs. The web UI's libraries are only in its lock file.
	cp ctld/http/web/ui/package-lock.json "$DIST/bin-$arch"
	SYFT_CHECK_FOR_APP_UPDATE=false "$TOOLS/syft" scan --quiet "dir:$DIST/bin-$arch" --source-name muster --source-version "$VERSION" \
		--output "spdx-json=$DIST/muster-$VERSION-linux-$arch.spdx.json"
	rm -r "$DIST/bin-$arch"
done

$MAKE laptop DIST="$DIST"

cp -R packaging/helm/muster "$work/chart"
[ -z "$REPOSITORY" ] || sed -i "s|^  repository: .*|  repository: $REPOSITORY|" "$work/chart/values.yaml"
"$TOOLS/helm" package "$work/chart" --destination "$DIST"

cd "$DIST"
sha256sum muster* >SHA256SUMS
