package docs

import (
	"errors"
	"os"
	"strings"
)

// SSHSetup returns a shell script with the steps of docs/admin/ssh.md, whose path is given, that
// restrict SSH access to a node through PAM. It lets other tests use exactly what the guide says.
func SSHSetup(guide string) (string, error) {
	source, err := os.ReadFile(guide)
	if err != nil {
		return "", err
	}
	steps, err := Parse(source)
	if err != nil {
		return "", err
	}
	var pam, units string
	for _, step := range steps {
		switch {
		case step.Action == Append && step.Path == "/etc/pam.d/sshd":
			pam += "cat >>" + step.Path + " <<'END'\n" + strings.TrimSpace(step.Text) + "\nEND\n"
		case step.Action == Run && strings.HasPrefix(step.Text, "systemctl mask"):
			units += step.Text + "\n"
		}
	}
	if pam == "" {
		return "", errors.New(guide + " appends nothing to /etc/pam.d/sshd")
	}
	return pam + units, nil
}
