package test

import (
	"os"
	"testing"

	"golang.org/x/tools/go/packages"
)

// Go compiles all methods of an instantiated generic type in every package that can reach the type. Over a hundred
// compilations reach a snapshot, so one such field in it can add a minute to the build.
func TestStateIsCheapToImport(t *testing.T) {
	const maxBytes = 2 << 20 // one B-tree adds about half a megabyte
	archive, err := os.Stat(load(t, packages.NeedExportFile, "./test/testdata/importer")[0].ExportFile)
	if err != nil {
		t.Fatal(err)
	}
	if archive.Size() > maxBytes {
		t.Errorf("a package that only mentions the state compiles to %d bytes, want at most %d; hide generic containers as state/table_tree.go does",
			archive.Size(), maxBytes)
	}
}

func TestDefaultTestsAvoidLargeModules(t *testing.T) {
	pkgs := loadWith(t, &packages.Config{Mode: packages.NeedName | packages.NeedImports, Tests: true}, "./...")
	for _, p := range pkgs {
		for imported := range p.Imports {
			if within("github.com/evanw/esbuild/... github.com/chromedp/...", imported) {
				t.Errorf("%s imports %s, which is slow to compile; give the file the build tag full", p.PkgPath, imported)
			}
		}
	}
}
