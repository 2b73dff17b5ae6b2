// Package executable writes programs that a test can run at once, while parallel tests start other processes.
package executable

import (
	"os"
	"syscall"
)

// Write creates a file that everybody may run. With os.WriteFile, a concurrent fork could inherit the open file, which makes
// running it fail with "text file busy" (go.dev/issue/22315).
func Write(path string, data []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, data, 0o755)
}
