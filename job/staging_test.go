package job

import "testing"

func TestStagedName(t *testing.T) {
	for source, want := range map[string]string{
		"/data/a:b": "a:b", "s3://bucket/x/set/": "set", "s3://bucket": "bucket", "store:": "store", "store:a/..": "store", "host:set": "set",
	} {
		if got := StagedName(source); got != want {
			t.Errorf("StagedName(%q) = %q, want %q", source, got, want)
		}
	}
}
