#!/bin/sh
# Builds the four packages in one format, or an archive: package.sh deb|rpm|tar. The make targets of those names
# run it from the top of the repository and set its variables.
set -eu
umask 022
format=$1
repo=$PWD
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# shortcoming reports a defect that is acceptable in a site's own build, but not in a release.
shortcoming() {
	if [ -n "$STRICT" ]; then
		echo "error: $1" >&2
		exit 1
	fi
	echo "warning: $1" >&2
}

if [ ! -x "$PROGRAMS/muster-nvml" ]; then
	echo "error: muster-nvml, which GPU nodes require, is missing: install a C compiler for $ARCH" >&2
	exit 1
fi
if [ ! -x "$PROGRAMS/muster-pmix" ]; then
	shortcoming "muster-pmix (srun --mpi=pmix) is missing: install pkg-config and libpmix-dev for $ARCH"
fi

# The newest symbol version that the dynamically linked programs use.
symbols=$(readelf --version-info "$PROGRAMS"/muster*)
GLIBC=$(echo "$symbols" | sed -n 's/.*Name: GLIBC_\([0-9.]*\) .*/\1/p' | sort -V | tail -n 1)
export GLIBC
if [ "$(printf '%s\n' "$GLIBC" "$OLDEST_GLIBC" | sort -V | tail -n 1)" != "$OLDEST_GLIBC" ]; then
	shortcoming "the programs need glibc $GLIBC, which some supported distributions lack: install micromamba; see docs/admin/packages.md"
fi

licenses=$work/THIRD_PARTY_LICENSES
GOARCH=$ARCH packaging/licenses.sh >"$licenses"

case $format in
deb) units=lib/systemd/system zsh=zsh/vendor-completions systemctl=deb-systemd-invoke ;;
rpm) units=usr/lib/systemd/system zsh=zsh/site-functions systemctl=systemctl ;;
esac

# add_programs installs programs in /usr/lib/muster/bin. They find each other by their common directory.
add_programs() {
	for program; do
		install -D "$PROGRAMS/$program" "root/usr/lib/muster/bin/$program"
	done
}

add_manuals() {
	"$repo/packaging/generate.sh" "$BIN" root/usr/share $zsh "$@"
}

# add_commands makes programs in /usr/lib/muster/bin available in /usr/bin, with their manual pages and
# completions.
add_commands() {
	add_manuals "$@"
	mkdir -p root/usr/bin
	for program; do
		ln -s "../lib/muster/bin/$program" root/usr/bin/
	done
}

add_unit() {
	mkdir -p "root/$units"
	sed 's,/usr/local/bin,/usr/bin,' "$repo/packaging/systemd/$1" >"root/$units/$1"
}

# add_service installs a unit, and the scripts that restart and stop it.
add_service() {
	add_unit "$1"
	mkdir -p scripts
	for script in postinstall preremove postremove; do
		sed "s/@UNIT@/$1/; s/@SYSTEMCTL@/$systemctl/" "$repo/packaging/scripts/$script" >scripts/$script
	done
}

stage_common() {
	add_programs muster musterd muster-cmds muster-user-helper
	add_manuals muster-user-helper
	ln -s muster-user-helper root/usr/lib/muster/bin/enroot
	install -D -m 644 -t root/usr/share/muster/apparmor "$repo/packaging/apparmor/muster-user-helper"
	install -t root/usr/share/muster/apparmor "$repo/packaging/apparmor/load-profile"
	add_commands muster musterd
	for command in $COMMANDS; do
		ln -s muster-cmds "root/usr/lib/muster/bin/$command"
	done
	add_service muster-login.service
	add_unit muster-gateway.service
	mkdir -p root/usr/share/doc/muster-common
	(cd "$repo/docs" && cp -R --no-preserve=mode README.md glossary.md limitations.md admin images internals reference user "$OLDPWD/root/usr/share/doc/muster-common/")
}

stage_client() {
	add_commands $COMMANDS
	install -D -t scripts "$repo/packaging/scripts/link-enroot" "$repo/packaging/scripts/unlink-enroot"
}

stage_node() {
	add_programs muster-shepherd muster-nvml
	if [ -x "$PROGRAMS/muster-pmix" ]; then
		add_programs muster-pmix
	fi
	add_manuals $(ls root/usr/lib/muster/bin)
	add_service muster-noded.service
	add_unit muster-jobs.service
	add_unit muster-join.service
	install -D -m 644 "$repo/packaging/systemd/logind.conf" root/usr/lib/systemd/logind.conf.d/50-muster.conf
}

stage_controller() {
	add_service muster-ctld.service
	install -D -m 644 "$repo/packaging/systemd/muster.sysusers" root/usr/lib/sysusers.d/muster.conf
	install -D -m 644 -t root/usr/share/muster/monitoring "$repo"/docs/monitoring/*
}

# add_notices installs the licenses and the changelogs of a package.
add_notices() {
	doc=root/usr/share/doc/$1
	mkdir -p "$doc"
	gzip -9n <"$repo/CHANGELOG.md" >"$doc/changelog.gz"
	if [ "$format" = rpm ]; then
		install -D -m 644 -t "root/usr/share/licenses/$1" "$repo/LICENSE" "$licenses"
		return
	fi
	install -m 644 "$repo/packaging/debian/copyright" "$licenses" "$doc/"
	gzip -9n >"$doc/changelog.Debian.gz" <<-END
		muster ($VERSION-$RELEASE) unstable; urgency=medium

		  * Package Muster $VERSION. Its changes are listed in changelog.gz.

		 -- $MAINTAINER  $(date -R -u -d "@$SOURCE_DATE_EPOCH")
	END
	if [ -f "$repo/packaging/debian/$1.lintian-overrides" ]; then
		install -D -m 644 "$repo/packaging/debian/$1.lintian-overrides" "root/usr/share/lintian/overrides/$1"
	fi
}

# nfpm also uses this for the times of files.
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct 2>/dev/null || date +%s)}"
export SOURCE_DATE_EPOCH

mkdir -p "$DIST"
if [ "$format" = tar ]; then
	name=muster-$VERSION-linux-$ARCH
	MAKEFLAGS= make --silent install BIN="$BIN" INSTALL_FROM="$PROGRAMS" DESTDIR="$work" PREFIX=/usr/local
	mv "$work/usr/local" "$work/$name"
	install -D -m 644 -t "$work/$name/share/doc/muster" CHANGELOG.md LICENSE "$licenses"
	tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -czf "$DIST/$name.tar.gz" "$name"
	echo "created archive: $DIST/$name.tar.gz"
	exit
fi
for package in common client node controller; do
	mkdir "$work/$package"
	cd "$work/$package"
	stage_$package
	add_notices muster-$package
	find root -path '*/share/man/*' -type f -exec gzip -9n {} +
	cat "$repo/packaging/nfpm/base.yaml" "$repo/packaging/nfpm/$package.yaml" >nfpm.yaml
	"$NFPM" package --packager "$format" --target "$DIST"
done
