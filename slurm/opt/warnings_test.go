package opt

import (
	"strings"
	"testing"
)

// A value that has no effect is accepted with a warning, and a harmless one without.
func TestWarnings(t *testing.T) {
	for directives, want := range map[string]string{
		"--mail-user=$USER@example.org":                          "",
		"--mail-user=$USER@example.org --mail-type=END":          `"$USER@example.org" is not a mail address; mail goes to the job's user`,
		"--mail-type=END --mail-user=<email>,a@example.org":      `"<email>" is not a mail address; mail goes to a@example.org`,
		"--mail-type=END --mail-user='a@example.org, b@example'": "",
		"--mail-type=STAGE_OUT":                                  "--mail-type=STAGE_OUT has no effect",
		"-C a&b --batch=a":                                       "",
		"-C a|b --batch=a":                                       "--batch has no effect",
		"--exclusive=mcs":                                        "acts as --exclusive=user",
		"--mem-update=10@5":                                      "--mem-update has no effect",
		"--resv-ports=2":                                         "--resv-ports has no effect",
		"--context=user_u":                                       "--context has no effect",
		"--switches=1@x":                                         "the default applies",
		"--export==1":                                            "the variable has no name",
		"--gpu-bind=single:0":                                    "--gpu-bind has no effect",
		"--tres-bind=gres/gpu:map:":                              "--tres-bind has no effect",
		"--tres-bind=gres/gpu:closest+gres/nic:closest":          "--tres-bind=gres/nic has no effect",
	} {
		jobs, err := readJob(t, "#!/bin/sh\n#SBATCH "+directives+"\n")
		if err != nil {
			t.Errorf("%s: %v", directives, err)
			continue
		}
		got := strings.Join(jobs[0].Warnings, "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got warnings %q, want %q", directives, got, want)
		}
	}
}
