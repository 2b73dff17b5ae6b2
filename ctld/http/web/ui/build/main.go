//go:build full

// Command build bundles the web UI. Run it with make ui. Its build tag keeps esbuild out of the default tests.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	esbuild "github.com/evanw/esbuild/pkg/api"

	"muster/ctld/http/web/ui/sources"
)

// libraries are the npm packages that the bundle contains.
var libraries = []string{"@xterm/addon-fit", "@xterm/xterm", "eventsource", "eventsource-parser", "lucide-preact", "preact", "preact-iso", "uplot"}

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
	hash, err := sources.Hash(os.DirFS(dir))
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(outDir, "licenses.txt"), licenses, 0o644),
		os.WriteFile(filepath.Join(outDir, sources.HashFile), []byte(hash+"\n"), 0o644),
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
