// Package sources hashes the sources of the web UI, so that a test can detect an outdated bundle without a bundler.
package sources

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
)

// HashFile is the file of the bundle that holds the Hash from which it was built.
const HashFile = "sources.sha256"

// Hash returns a hash, in hexadecimal, of all files in the UI's directory that determine the bundle.
func Hash(files fs.FS) (string, error) {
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
