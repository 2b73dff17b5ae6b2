#!/bin/sh
# Prints the licenses and notices of the code by others in the programs: Go's runtime and standard library, the
# modules that are linked in for GOARCH, and the libraries of the web UI. It fails if a module has no license
# file. Run it from the top of the repository.
set -eu
export LC_ALL=C
go=${GO:-go}

# list formats each package of another module that a program imports.
list() {
	CGO_ENABLED=1 "$go" list -deps -tags netgo,osusergo,pmix -f "{{if and .Module (not .Module.Main)}}$1{{end}}" ./cmd/muster*/
}

# notices lists the license files and notices in directories.
notices() {
	find "$@" -maxdepth 1 -type f ! -name '*.go' \
		\( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' -o -iname 'patents*' \) | sort -u
}

section() {
	printf '\n== %s ==\n\n' "$1"
}

packages=$(list '{{.Module.Path}}@{{.Module.Version}}|{{.Module.Dir}}|{{.Dir}}')

cat <<END
Muster's programs include the following software, unmodified. The command
"go mod download MODULE@VERSION" fetches the source code of a Go module.
END

# Some distributions remove the license from GOROOT. The modules in golang.org/x have the same one.
goroot=$("$go" env GOROOT)
[ -f "$goroot/LICENSE" ] || goroot=$("$go" list -m -f '{{.Dir}}' golang.org/x/sys)
section "Go $("$go" env GOVERSION)"
cat "$goroot/LICENSE" "$goroot/PATENTS"

echo "$packages" | cut -d'|' -f1,2 | sort -u | while IFS='|' read -r module root; do
	if ! notices "$root" | grep -Eiq '/(licen[cs]e|copying)[^/]*$'; then
		echo "$module has no license file in $root: do not link it, or ask its authors to add one" >&2
		exit 1
	fi
	# A directory that was copied from another project has its own license.
	echo "$packages" | grep -F "$module|" | while IFS='|' read -r _ _ dir; do
		while [ "$dir" != "${root%/*}" ]; do
			notices "$dir"
			dir=${dir%/*}
		done
	done | sort -u | while read -r file; do
		section "$module ${file#"$root"/}"
		cat "$file"
	done
	# The notice in NVIDIA's header must accompany programs that use it.
	case $module in github.com/NVIDIA/go-nvml@*)
		section "$module pkg/nvml/nvml.h"
		sed -n '/Copyright/,$p' "$root/pkg/nvml/nvml.h" | sed '/\*\//q'
		;;
	esac
done

echo
cat ctld/http/web/ui/dist/licenses.txt
