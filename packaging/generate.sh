#!/bin/sh
# Writes manual pages and shell completions, which the programs in BIN generate from their option tables.
#
# Usage: generate.sh BIN SHARE ZSH PROGRAM...
#
# SHARE is a directory such as /usr/share, and ZSH is a directory in zsh's $fpath, relative to SHARE.
set -eu
umask 022
bin=$1
man=$2/man
bash=$2/bash-completion/completions
zsh=$2/$3
shift 3

# write runs a command and saves its output in a file.
write() {
	file=$1
	shift
	mkdir -p "$(dirname "$file")"
	"$@" >"$file"
}

for program; do
	case $program in
	muster)
		write "$man/man1/muster.1" "$bin/muster" manual muster
		write "$man/man5/cluster.toml.5" "$bin/muster" manual cluster.toml
		write "$bash/muster" "$bin/muster" completion bash
		write "$zsh/_muster" "$bin/muster" completion zsh
		;;
	musterd)
		write "$man/man8/musterd.8" "$bin/musterd" manual
		;;
	muster-cmds) ;;
	muster-*)
		write "$man/man8/$program.8" echo .so man8/musterd.8
		;;
	*)
		write "$man/man1/$program.1" "$bin/muster-cmds" generate manual "$program"
		write "$bash/$program" "$bin/muster-cmds" generate bash "$program"
		write "$zsh/_$program" "$bin/muster-cmds" generate zsh "$program"
		;;
	esac
done
