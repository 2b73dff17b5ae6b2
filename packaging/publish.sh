#!/bin/sh
# Pushes the image and the chart of the release in DIST to REPOSITORY. make publish runs it from the top of the
# repository and sets its variables. Its last two lines, image=DIGEST and chart=DIGEST, are also written to DIST.digests.
set -eu

fail() {
	echo "cannot publish: $1" >&2
	exit 1
}

chart=$DIST/muster-$VERSION.tgz
[ -n "$REPOSITORY" ] || fail "set REPOSITORY to the image's name, without a tag"
command -v podman >/dev/null || fail "install podman, and qemu-user-static for the other architecture"
[ -f "$chart" ] || fail "$DIST has no release: run make release REPOSITORY=$REPOSITORY"
(cd "$DIST" && sha256sum --check --quiet --ignore-missing SHA256SUMS) || fail "the files in $DIST have changed"
"$TOOLS/helm" show values "$chart" | grep -qxF "  repository: $REPOSITORY" ||
	fail "the chart names another image: run make release REPOSITORY=$REPOSITORY"

work=$(mktemp -d)
list=muster-publish-$$
trap 'rm -rf "$work"; podman manifest rm $list >/dev/null 2>&1 || true' EXIT

# The image holds the very programs of the archives.
for archive in "$DIST"/muster-*-linux-*.tar.gz; do
	arch=${archive##*-}
	arch=${arch%.tar.gz}
	mkdir "$work/$arch"
	tar -xf "$archive" -C "$work/$arch" --strip-components=1 --exclude="muster-$VERSION-linux-$arch/lib"
	# shellcheck disable=SC2086 # a list of options
	BUILDAH_FORMAT=docker podman build --manifest $list --platform "linux/$arch" $IMAGE_OPTIONS "$work/$arch"
done
podman manifest push --all --format v2s2 --digestfile "$work/image" $list "docker://$REPOSITORY:$VERSION"

# shellcheck disable=SC2086 # a list of options
"$TOOLS/helm" push $HELM_FLAGS "$chart" "oci://$REPOSITORY/charts" >"$work/chart" 2>&1 || fail "$(cat "$work/chart")"
digest=$(grep -o 'sha256:[0-9a-f]*' "$work/chart") || fail "helm printed no digest: $(cat "$work/chart")"
printf 'image=%s\nchart=%s\n' "$(cat "$work/image")" "$digest" | tee "$DIST.digests"
