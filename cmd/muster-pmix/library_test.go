//go:build pmix

package main

import (
	"debug/elf"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestImports_ExistInOldestLibrary(t *testing.T) {
	// Add a symbol only if libpmix exports it in 4.1 and in the newest release.
	want := []string{
		"PMIx_Error_string", "PMIx_Get_version", "PMIx_generate_ppn", "PMIx_generate_regex",
		"PMIx_server_dmodex_request", "PMIx_server_finalize", "PMIx_server_init",
		"PMIx_server_register_client", "PMIx_server_register_nspace", "PMIx_server_setup_fork",
	}
	self, err := elf.Open("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	defer self.Close()
	symbols, err := self.ImportedSymbols()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range symbols {
		if strings.HasPrefix(strings.ToLower(s.Name), "pmix") {
			got = append(got, s.Name)
		}
	}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("symbols imported from libpmix (-want +got):\n%s", diff)
	}
}

func TestCheckVersion(t *testing.T) {
	for version, want := range map[string]bool{
		"": false, "3.2.3": false, "OpenPMIx 4.0.1": false,
		"OpenPMIx 4.1.2 (PMIx Standard: 4.1)": true, "OpenPMIx 5.0.8, repo rev: v5.0.8": true,
	} {
		if err := checkVersion(version); (err == nil) != want {
			t.Errorf("%q: got error %v, want success: %t", version, err, want)
		}
	}
}
