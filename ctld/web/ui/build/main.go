// Command build bundles the web UI. Run it in ctld/web/ui, after npm ci, or use make ui.
package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"path/filepath"

	esbuild "github.com/evanw/esbuild/pkg/api"
)

// hashFile holds the hash of the sources. It lets make test detect an outdated bundle without npm.
const hashFile = "sources.sha256"

// libraries are the npm packages that the bundle contains.
var libraries = []string{"@xterm/addon-fit", "@xterm/xterm", "lucide-preact", "preact", "preact-iso", "uplot"}

func main() {
	if err := build(".", "dist"); err != nil {
		log.Fatal(err)
	}
}

// build writes the bundle of the UI in dir to outDir.
func build(dir, outDir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	result := esbuild.Build(esbuild.BuildOptions{
		AbsWorkingDir:     dir,
		EntryPoints:       []string{"src/main.tsx", "src/index.html", "src/logo.svg"},
		Loader:            map[string]esbuild.Loader{".html": esbuild.LoaderCopy, ".svg": esbuild.LoaderCopy},
		Outdir:            outDir,
		Bundle:            true,
		Splitting:         true, // only a job's page loads xterm.js
		ChunkNames:        "[name]",
		Format:            esbuild.FormatESModule,
		Target:            esbuild.ES2022,
		MinifyWhitespace:  true,
		MinifyIdentifiers: true,
		MinifySyntax:      true,
		LegalComments:     esbuild.LegalCommentsNone, // see licenses.txt
		LogLevel:          esbuild.LogLevelWarning,
		Write:             true,
	})
	if len(result.Errors) > 0 {
		return errors.New("bundle the web UI: esbuild reported errors")
	}
	licenses, err := collectLicenses(dir)
	if err != nil {
		return err
	}
	hash, err := hashSources(os.DirFS(dir))
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(outDir, "licenses.txt"), licenses, 0o644),
		os.WriteFile(filepath.Join(outDir, hashFile), []byte(hash+"\n"), 0o644),
	)
}

func collectLicenses(dir string) ([]byte, error) {
	var all []byte
	for _, name := range libraries {
		text, err := os.ReadFile(filepath.Join(dir, "node_modules", name, "LICENSE"))
		if err != nil {
			return nil, err
		}
		all = fmt.Appendf(all, "== %s ==\n\n%s\n", name, text)
	}
	return all, nil
}

// hashSources returns a hash of all files that determine the bundle.
func hashSources(files fs.FS) (string, error) {
	hash := sha256.New()
	for _, root := range []string{"build/main.go", "package-lock.json", "tsconfig.json", "src"} {
		err := fs.WalkDir(files, root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || path == "src/schema.d.ts" { // the types are generated and not bundled
				return err
			}
			data, err := fs.ReadFile(files, path)
			fmt.Fprintf(hash, "%s %d\n%s", path, len(data), data)
			return err
		})
		if err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%x", hash.Sum(nil)), nil
}
