//go:build full

package containers

import (
	"path/filepath"
	"strconv"
	"testing"

	"muster/test/framework/images"
	"muster/test/framework/ports"
)

// An IDE connects to an sshd that runs as the user in a container. The image has the host's sshd and PAM modules.
func TestSSHDAcceptsLoginWithTerminal(t *testing.T) {
	requirePrograms(t, "/usr/sbin/sshd", "ssh", "ssh-keygen")
	modules, _ := filepath.Glob("/usr/lib/*/security/pam_unix.so")
	if len(modules) == 0 {
		t.Skip("needs Debian's PAM modules")
	}
	helpers, _ := filepath.Glob("/usr/lib/openssh/sshd-*")
	files := images.HostFiles(t, append(helpers, "/usr/sbin/sshd", modules[0])...)
	files["/etc/pam.d/sshd"] = images.File{Data: "auth required " + modules[0] + "\naccount required " + modules[0] + "\nsession required " + modules[0] + "\n"}
	files["/etc/shadow"] = images.File{Data: "root:*:19000:0:99999:7:::\n"}
	files["/etc/group"] = images.File{Data: "root:x:0:\ntty:x:5:\n"}
	s := newSite(t, "")
	uid := ordinaryUID()
	requireUserNamespaces(t, uid)
	sh := s.newShell(t, uid)
	sh.export("IMAGE", s.registry.Push(t, "sshd:1", images.New(t, images.Config{}, images.Layer(t, files))))
	sh.export("PORT", strconv.Itoa(ports.Reserve(t)))
	sh.expect(`ssh-keygen -q -t ed25519 -N '' -f home/key; mkfifo log
		srun -Q --container-image=$IMAGE /usr/sbin/sshd -d -f /dev/null -h $HOME/key -p $PORT -o ListenAddress=127.0.0.1 \
			-o UsePAM=yes -o StrictModes=no -o AuthorizedKeysFile=$HOME/key.pub 2>log &
		exec 3<log; grep -q 'Server listening' <&3; cat <&3 >&2 &
		ssh -q -tt -F /dev/null -i home/key -p $PORT -o BatchMode=yes -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
			127.0.0.1 'test -t 0 && ls `+images.Marker+`' 2>/dev/null </dev/null | grep -o ^`+images.Marker+`
		wait`, images.Marker)
}
