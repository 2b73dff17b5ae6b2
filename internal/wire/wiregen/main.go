// Command wiregen generates the Code methods of package wire from struct tags.
//
// Usage:
//
//	wiregen [packages]
//
// For each package that declares structs with `wire` tags it writes wire_gen.go. The tags are
// described in the documentation of package wire. Run it with `make generate`.
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/tools/go/packages"
)

// outputFile is the name of the generated file in each package.
const outputFile = "wire_gen.go"

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "wiregen:", err)
		os.Exit(1)
	}
}

func run(patterns []string) error {
	files, err := generateAll(patterns)
	if err != nil {
		return err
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

// generateAll returns the content of the generated file of each matching package, by path. The
// content is nil for a package without tagged structs.
func generateAll(patterns []string) (map[string][]byte, error) {
	const mode = packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedSyntax | packages.NeedTypes
	pkgs, err := packages.Load(&packages.Config{Mode: mode}, patterns...)
	if err != nil {
		return nil, fmt.Errorf("load packages: %w", err)
	}
	files := map[string][]byte{}
	for _, pkg := range pkgs {
		// Type errors are expected while the generated methods are missing or out of date, but a
		// file that does not parse would silently lose its structs.
		for _, e := range pkg.Errors {
			if e.Kind == packages.ParseError {
				return nil, e
			}
		}
		if len(pkg.GoFiles) == 0 {
			continue
		}
		source, err := generate(pkg.Types)
		if err != nil {
			return nil, fmt.Errorf("package %s: %w", pkg.PkgPath, err)
		}
		files[filepath.Join(pkg.Dir, outputFile)] = source
	}
	return files, nil
}
