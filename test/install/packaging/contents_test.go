//go:build full

package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster/internal/version"
	"muster/test/framework/cluster"
	"muster/test/framework/hosts"
)

func TestDeb_Lintian(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("lintian"); err != nil {
		t.Skip("needs the package lintian")
	}
	files, _ := filepath.Glob(filepath.Join(hosts.Packages(t), "*.deb"))
	if len(files) < 3 {
		t.Fatalf("got packages %q, want three", files)
	}
	out, err := exec.Command("lintian", append([]string{"--allow-root", "--fail-on", "error"}, files...)...).CombinedOutput()
	t.Logf("lintian:\n%s", out)
	if err != nil {
		t.Errorf("lintian: %v", err)
	}
}

// checkManuals prints the complaints of man about the pages of all programs.
const checkManuals = `
for page in $(ls /usr/lib/muster/bin | grep -vx -e muster-cmds -e enroot) cluster.toml; do
	LC_ALL=C.UTF-8 man --warnings $page >/tmp/page && grep -q 'Muster Manual' /tmp/page || echo "no page for $page"
done`

// completeInBash prints the completions of a line, as loaded on demand by bash-completion.
const completeInBash = `. /usr/share/bash-completion/bash_completion
try() {
	COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
	__load_completion $1
	$(complete -p $1 | sed 's/.*-F \([^ ]*\).*/\1/')
	echo "${COMPREPLY[*]}"
}
try `

// completeInZsh types $LINE and a tab in an interactive zsh, and prints the resulting line.
const completeInZsh = `zsh -f <<'END'
zmodload zsh/zpty
zpty shell zsh -f -i
zpty -w shell 'autoload compinit; compinit -D; show() { print -r -- "<$BUFFER>" >~/line; exit }; zle -N show; bindkey "^T" show; echo RE"ADY"'
zpty -r shell screen '*READY*'
zpty -n -w shell "$LINE"$'\t\C-t'
zpty -r shell >/dev/null
cat ~/line
END`

// installOtherEnroot installs a package that has the program of NVIDIA's enroot package.
const installOtherEnroot = `cd /tmp && mkdir -p other/DEBIAN other/usr/bin &&
printf 'Package: enroot\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: stand-in\n' >other/DEBIAN/control &&
printf '#!/bin/sh\necho other "$@"\n' >other/usr/bin/enroot && chmod -R 755 other && dpkg-deb -b other && dpkg -i other.deb`

func TestDeb_Contents(t *testing.T) {
	t.Parallel()
	h := hosts.Start(t, "h1").Host("h1")

	// Without muster-client, Slurm can keep its commands and manual pages.
	h.MustRun(t, "root", hosts.InstallCommand(hosts.PackageDir, "muster-core"))
	expect(t, h, hosts.User, "find /usr/bin /usr/share -name 'sbatch*' -o -name _sbatch", "")
	expect(t, h, hosts.User, "/usr/lib/muster/bin/sbatch --version | cut -d- -f2-", "muster-"+version.Number)

	h.MustRun(t, "root", hosts.InstallCommand(hosts.PackageDir, "muster-client"))
	expect(t, h, hosts.User, "muster --version; musterd --version", "muster version "+version.String()+"\nmusterd "+version.String())
	expect(t, h, hosts.User, "enroot version; dpkg -S '*/bin/enroot'", "4.1.2+muster\nmuster-core: /usr/lib/muster/bin/enroot")
	h.MustRun(t, "root", installOtherEnroot)
	expect(t, h, hosts.User, "enroot version; enroot start x", "4.1.2+muster\nother start x")
	expect(t, h, "root", "systemd-analyze verify /lib/systemd/system/muster-*.service", "")
	expect(t, h, hosts.User, checkManuals, "")
	for line, want := range map[string]string{"muster conf che": "check", "scontrol show hostn": "hostnames", "squeue --nohe": "--noheader"} {
		expect(t, h, hosts.User, completeInBash+line, want)
	}
	for line, want := range map[string]string{
		"muster conf che":     "<muster conf check >",
		"muster audit --si":   "<muster audit --since >",
		"scontrol show hostn": "<scontrol show hostnames >",
		"sbatch --partit":     "<sbatch --partition=>",
	} {
		expect(t, h, hosts.User, "LINE='"+line+"' "+completeInZsh, want)
	}
}

func TestMakeInstall(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	if out, err := exec.Command("make", "-C", "../../..", "install", "BIN="+cluster.BinDir(t), "DESTDIR="+root).CombinedOutput(); err != nil {
		t.Fatalf("make install: %v\n%s", err, out)
	}
	profile, err := os.ReadFile(filepath.Join(root, "usr/local/share/muster/apparmor/muster-user-helper"))
	if !strings.Contains(string(profile), "profile muster-user-helper /usr/local/bin/muster-user-helper ") {
		t.Errorf("the AppArmor profile is not for the installed program (error: %v):\n%s", err, profile)
	}
	for _, file := range []string{
		"bin/musterd", "bin/muster-shepherd", "bin/sbatch", "bin/enroot", "lib/systemd/system/muster-jobs.service", "lib/sysusers.d/muster.conf",
		"share/man/man1/sbatch.1", "share/man/man5/cluster.toml.5", "share/man/man8/musterd.8",
		"share/bash-completion/completions/muster", "share/zsh/site-functions/_squeue", "share/muster/apparmor/load-profile",
		"share/muster/selinux/load-module", "share/muster/selinux/muster.cil",
	} {
		if info, err := os.Stat(filepath.Join(root, "usr/local", file)); err != nil || info.Size() == 0 {
			t.Errorf("%s is missing or empty (error: %v)", file, err)
		}
	}
}
