package redact

import "testing"

func TestLogLine_KeepsNoSecret(t *testing.T) {
	for line, want := range map[string]string{
		`level=INFO msg="became leader" term=3`:                                     `level=INFO msg="became leader" term=3`,
		`level=WARN msg=pull url=https://bob:pw@host/x?sig=1 api_key="a b"`:         `level=WARN msg=pull url=https://[removed]host/x?[removed] api_key=[removed]`,
		`level=ERROR msg="failed to send" receiver=webhook err="post to a.example"`: `level=ERROR msg="failed to send" receiver=webhook err=[removed]`,
		`level=ERROR msg="script failed" function=slurm_job_submit err="HOME=/a"`:   `level=ERROR msg="script failed" function=slurm_job_submit err=[removed]`,
		`level=INFO msg="lua: #!/bin/sh"`:                                           "",
		`level=INFO msg=started job=7`:                                              "",
		`level=DEBUG msg=call`:                                                      "",
	} {
		if got, ok := LogLine(line); got != want || ok != (want != "") {
			t.Errorf("%s: got %q, %t; want %q", line, got, ok, want)
		}
	}
}
