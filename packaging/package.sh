#!/bin/sh
# Builds the packages in one format, an archive, or the files of the container image:
# package.sh deb|rpm|tar|image-files. The make targets of those names run it from the top of the repository
# and set its variables.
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

# add_script appends a file of packaging/scripts to a maintainer script.
add_script() {
	mkdir -p scripts
	[ -f "scripts/$1" ] || echo '#!/bin/sh' >"scripts/$1"
	sed "1d; s/@SYSTEMCTL@/$systemctl/" "$repo/packaging/scripts/$2" >>"scripts/$1"
}

stage_core() {
	add_programs muster-user-helper muster-shepherd muster-nvml
	if [ -x "$PROGRAMS/muster-pmix" ]; then
		add_programs muster-pmix
	fi
	add_manuals $(ls root/usr/lib/muster/bin)
	add_programs muster musterd muster-cmds
	add_commands muster musterd
	ln -s muster-user-helper root/usr/lib/muster/bin/enroot
	for command in $COMMANDS; do
		ln -s muster-cmds "root/usr/lib/muster/bin/$command"
	done

	mkdir -p "root/$units"
	for unit in "$repo"/packaging/systemd/*.service; do
		sed 's,/usr/local/bin,/usr/bin,' "$unit" >"root/$units/${unit##*/}"
	done
	install -D -m 644 "$repo/packaging/systemd/logind.conf" root/usr/lib/systemd/logind.conf.d/50-muster.conf
	install -D -m 644 "$repo/packaging/systemd/muster.sysusers" root/usr/lib/sysusers.d/muster.conf
	install -D -m 644 -t root/usr/share/muster/apparmor "$repo/packaging/apparmor/muster-user-helper"
	install -t root/usr/share/muster/apparmor "$repo/packaging/apparmor/load-profile"
	install -D -m 644 -t root/usr/share/muster/selinux "$repo/packaging/selinux/muster.cil"
	install -t root/usr/share/muster/selinux "$repo/packaging/selinux/load-module"
	for script in postinstall preremove postremove; do
		add_script $script $script
	done

	cp -R --no-preserve=mode "$repo/docs/monitoring" "$repo/packaging/ansible" root/usr/share/muster/
	mkdir -p "root/usr/share/doc/$package"
	(cd "$repo/docs" && cp -R --no-preserve=mode README.md glossary.md limitations.md performance.md admin images internals reference user "$OLDPWD/root/usr/share/doc/$package/")
	if [ "$format" = deb ]; then
		install -D -m 644 "$repo/packaging/debian/lintian-overrides" "root/usr/share/lintian/overrides/$package"
	fi
}

stage_client() {
	add_commands $COMMANDS
	add_script postinstall link-enroot
	add_script preremove unlink-enroot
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
}

# stage_prefix replaces a directory with the files that belong in /usr/local.
stage_prefix() {
	MAKEFLAGS= make --silent install BIN="$BIN" INSTALL_FROM="$PROGRAMS" DESTDIR="$work" PREFIX=/usr/local
	install -D -m 644 -t "$work/usr/local/share/doc/muster" CHANGELOG.md LICENSE "$licenses"
	rm -rf "$1"
	mv "$work/usr/local" "$1"
}

# nfpm also uses this for the times of files.
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct 2>/dev/null || date +%s)}"
export SOURCE_DATE_EPOCH

mkdir -p "$DIST"
if [ "$format" = image-files ]; then
	stage_prefix "$DIST/image"
	rm -r "$DIST/image/lib" # systemd's files
	exit
fi
if [ "$format" = tar ]; then
	name=muster-$VERSION-linux-$ARCH
	stage_prefix "$work/$name"
	tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -czf "$DIST/$name.tar.gz" "$name"
	echo "created archive: $DIST/$name.tar.gz"
	exit
fi
# muster holds the files of the other two, so that a host needs one file and no repository.
for package in muster muster-core muster-client; do
	mkdir "$work/$package"
	cd "$work/$package"
	[ $package = muster-client ] || stage_core
	[ $package = muster-core ] || stage_client
	add_notices $package
	find root -path '*/share/man/*' -type f -exec gzip -9n {} +
	cat "$repo/packaging/nfpm/base.yaml" "$repo/packaging/nfpm/$package.yaml" >nfpm.yaml
	"$NFPM" package --packager "$format" --target "$DIST"
done
