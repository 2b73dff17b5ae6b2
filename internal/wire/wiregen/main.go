// Command wiregen generates the Code methods of package wire from struct tags.
//
// Usage:
//
//	wiregen [-freeze]
//
// For each package that declares structs with `wire` tags it writes wire_gen.go. The tags are
// described in the documentation of package wire. Run it with `make generate`.
//
// It fails if a format of the last release has changed, or was extended without a version mark. With
// -freeze, it then records the current formats as released, unless their cluster version already is.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/tools/go/packages"

	"muster/internal/released"
	"muster/internal/version"
)

// outputFile is the name of the generated file in each package.
const outputFile = "wire_gen.go"

func main() {
	freeze := flag.Bool("freeze", false, "record the current formats as released")
	flag.Parse()
	if err := run(*freeze); err != nil {
		fmt.Fprintln(os.Stderr, "wiregen:", err)
		os.Exit(1)
	}
}

func run(freeze bool) error {
	pkgs, err := loadModule()
	if err != nil {
		return err
	}
	if freeze {
		if err := released.CheckOpen(pkgs[0].Module.Dir, version.Newest); err != nil {
			return err
		}
	}
	all, err := listFormats(pkgs)
	if err != nil {
		return err
	}
	files, err := generateAll(pkgs, all)
	if err != nil {
		return err
	}
	if err := checkReleased(pkgs, all); err != nil {
		return err
	}
	if freeze {
		files[releasedPath(pkgs)] = newRelease(int(version.Newest), all.elements).encode()
	}
	for path, source := range files {
		if source != nil {
			err = os.WriteFile(path, source, 0o644)
		} else {
			err = os.Remove(path)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// loadModule returns the packages of the module.
func loadModule() ([]*packages.Package, error) {
	const mode = packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedSyntax | packages.NeedTypes | packages.NeedModule
	pkgs, err := packages.Load(&packages.Config{Mode: mode}, "muster/...")
	if err != nil {
		return nil, fmt.Errorf("load packages: %w", err)
	}
	if len(pkgs) == 0 {
		return nil, errors.New("found no packages; run it inside the module")
	}
	// Type errors are expected while the generated methods are missing or out of date, but a
	// file that does not parse would silently lose its structs.
	for _, pkg := range pkgs {
		for _, e := range pkg.Errors {
			if e.Kind == packages.ParseError {
				return nil, e
			}
		}
	}
	return pkgs, nil
}

// generateAll returns the content of the generated file of each package, by path. The content is
// nil for a package without tagged structs.
func generateAll(pkgs []*packages.Package, all *formats) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, pkg := range pkgs {
		if len(pkg.GoFiles) == 0 {
			continue
		}
		source, err := generate(pkg.Types, all)
		if err != nil {
			return nil, fmt.Errorf("package %s: %w", pkg.PkgPath, err)
		}
		files[filepath.Join(pkg.Dir, outputFile)] = source
	}
	return files, nil
}

func releasedPath(pkgs []*packages.Package) string {
	return filepath.Join(pkgs[0].Module.Dir, releasedFile)
}

// checkReleased compares the formats of the module with those of the last release.
func checkReleased(pkgs []*packages.Package, all *formats) error {
	text, err := os.ReadFile(releasedPath(pkgs))
	if err != nil {
		return err
	}
	last, err := parseRelease(string(text))
	if err != nil {
		return err
	}
	return last.check(all.elements, int(version.Newest))
}
