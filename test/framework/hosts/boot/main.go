//go:build full

// Command boot boots clean Debian hosts for experiments, and removes them when it is interrupted. Run
// it as root in the top directory of the repository, after make deb:
//
//	go run -tags full ./test/framework/hosts/boot c1 n1 n2
//
// With -site N instead of host names, it boots the site of test/framework/site, with N compute nodes
// and a running cluster. With -lab N, it boots the lab of test/framework/lab, with N servers.
//
// It prints the path of a script that runs commands on the hosts. They have dist/ at /packages and
// bin/ at /build, so after make build the installed programs can be replaced without a new package:
//
//	install /build/muster* /usr/lib/muster/bin/ && systemctl try-restart muster-{ctld,noded,login}
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"muster/test/framework/hosts"
	"muster/test/framework/lab"
	"muster/test/framework/site"
)

func main() {
	siteNodes := flag.Int("site", 0, "boot a site with `N` compute nodes")
	labServers := flag.Int("lab", 0, "boot a lab with `N` servers")
	flag.Parse()
	if err := run(flag.Args(), *siteNodes, *labServers); err != nil {
		fmt.Fprintln(os.Stderr, "boot:", err)
		os.Exit(1)
	}
}

func run(names []string, siteNodes, labServers int) error {
	if min(len(names), 1)+min(siteNodes, 1)+min(labServers, 1) != 1 {
		return errors.New("usage: boot HOST... | boot -site N | boot -lab N")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	repo, err := os.Getwd()
	if err != nil {
		return err
	}
	mounts := map[string]string{hosts.PackageDir: filepath.Join(repo, "dist"), "/build": filepath.Join(repo, "bin")}
	for _, dir := range mounts {
		if _, err := os.Stat(dir); err != nil {
			return fmt.Errorf("%w; run make deb first", err)
		}
	}
	if siteNodes > 0 {
		s, err := site.Boot(site.Config{Nodes: siteNodes, Mounts: mounts})
		if err != nil {
			return err
		}
		return errors.Join(serve(ctx, s.Group(), site.Users()[0]), s.Close())
	}
	if labServers > 0 {
		l, err := lab.Boot(lab.Config{Servers: labServers, Mounts: mounts})
		if err != nil {
			return err
		}
		return errors.Join(serve(ctx, l.Group, hosts.User), l.Close())
	}
	g, err := hosts.Boot(hosts.Config{Names: names, Mounts: mounts})
	if err != nil {
		return err
	}
	return errors.Join(serve(ctx, g, hosts.User), g.Close())
}

// serve explains how to use the hosts as root or user, and waits until ctx ends.
func serve(ctx context.Context, g *hosts.Group, user string) error {
	script := filepath.Join(g.Dir, "on")
	if err := os.WriteFile(script, []byte(accessScript(g)), 0o755); err != nil {
		return err
	}
	fmt.Printf("Run a command or a shell:  %s [%s@]HOST [COMMAND]\n", script, user)
	fmt.Printf("Reach %s:        nsenter --net=%s PROGRAM\n", hosts.Subnet, g.NetworkNamespace())
	fmt.Printf("Remove the hosts:          kill %d\n", os.Getpid())
	<-ctx.Done()
	return nil
}

// accessScript returns a shell script that takes its arguments as ssh does.
func accessScript(g *hosts.Group) string {
	script := "#!/bin/sh\ncase $1 in *@*) user=${1%@*} ;; *) user=root ;; esac\ncase ${1#*@} in\n"
	for _, h := range g.Hosts() {
		script += fmt.Sprintf("%s) pid=%d ;;\n", h.Name, h.PID())
	}
	return script + `*) echo "unknown host $1" >&2; exit 1 ;;
esac
shift
exec nsenter --all --target $pid setpriv --reuid "$user" --regid "$user" --init-groups --reset-env \
	bash --login -c "cd; ${*:-exec bash}"
`
}
