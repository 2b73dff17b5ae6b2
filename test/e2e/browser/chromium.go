//go:build full

package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
)

// waitTimeout bounds every operation of a Tab. On a busy host, VS Code needs about a minute to load.
var waitTimeout = 3 * time.Minute

// Viewports, in CSS pixels.
const (
	DesktopWidth = 1280
	PhoneWidth   = 390
	height       = 900
)

// ErrNotInstalled is returned by Open if Chromium is not in PATH.
var ErrNotInstalled = errors.New("chromium is not installed")

// Tab is a headless Chromium with one tab and an empty profile.
type Tab struct {
	ctx   context.Context
	close func()

	mu       sync.Mutex
	problems []string
}

// Open starts a browser, which runs until ctx is canceled or Close is called.
func Open(ctx context.Context) (*Tab, error) {
	path, err := exec.LookPath("chromium")
	if err != nil {
		return nil, ErrNotInstalled
	}
	options := slices.Concat(chromedp.DefaultExecAllocatorOptions[:], []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
	})
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium's sandbox does not work for root
	}
	ctx, stopBrowser := chromedp.NewExecAllocator(ctx, options...)
	ctx, closeTab := chromedp.NewContext(ctx)
	t := &Tab{ctx: ctx, close: func() {
		closeTab()
		stopBrowser()
	}}
	messages := chromedp.Console(ctx)
	go func() { // ends with ctx
		for message, err := range messages {
			if err == nil {
				t.record(message)
			}
		}
	}()
	if err := t.Resize(DesktopWidth); err != nil {
		t.Close()
		return nil, fmt.Errorf("start Chromium: %w", err)
	}
	return t, nil
}

// Close stops the browser.
func (t *Tab) Close() { t.close() }

func (t *Tab) record(message chromedp.ConsoleMessage) {
	isError := message.Type == chromedp.ConsoleError || message.Type == chromedp.ConsoleException
	// Chromium logs every failed request, even if the page expects and handles the failure.
	if isError && !strings.HasPrefix(message.Text, "Failed to load resource") {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.problems = append(t.problems, message.Text)
	}
}

// Problems returns the uncaught exceptions and logged errors so far. They include violations of the
// content security policy.
func (t *Tab) Problems() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.problems)
}

// Do runs actions in the tab.
func (t *Tab) Do(actions ...chromedp.Action[chromedp.Void]) error {
	ctx, cancel := context.WithTimeout(t.ctx, waitTimeout)
	defer cancel()
	return chromedp.Do(ctx, actions...)
}

// Evaluate returns the value of a JavaScript expression, or of the promise that it yields.
func Evaluate[T any](t *Tab, expression string) (T, error) {
	ctx, cancel := context.WithTimeout(t.ctx, waitTimeout)
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
}

// WaitFor waits until a JavaScript expression is true. The page may navigate meanwhile.
func (t *Tab) WaitFor(expression string) error {
	deadline := time.Now().Add(waitTimeout)
	for {
		isTrue, err := Evaluate[bool](t, "Boolean("+expression+")")
		if isTrue {
			return nil
		}
		if t.ctx.Err() != nil || time.Now().After(deadline) {
			return errors.Join(fmt.Errorf("timed out waiting for %s", expression), err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Load navigates to a view and waits until it has its data and has been painted.
func (t *Tab) Load(url string) error {
	if err := t.Do(chromedp.Navigate(url)); err != nil {
		return err
	}
	if err := t.WaitFor(`document.querySelector("h1") && !document.querySelector("[aria-busy=true]")`); err != nil {
		return err
	}
	_, err := Evaluate[bool](t, `new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(true))))`)
	return err
}

// Resize sets the width of the viewport.
func (t *Tab) Resize(width int64) error { return t.Do(chromedp.EmulateViewport(width, height)) }

// SetTheme sets the system's color scheme to "light" or "dark".
func (t *Tab) SetTheme(theme string) error {
	features := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: theme}}
	_, err := chromedp.Call(t.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: features})
	return err
}

// SetToken makes all requests carry a user token.
func (t *Tab) SetToken(token string) error {
	headers := network.Headers{"Authorization": "Bearer " + token}
	_, err := chromedp.Call(t.ctx, network.SetExtraHTTPHeaders, network.SetExtraHTTPHeadersParams{Headers: headers})
	return err
}

// Requests returns the URLs that the current page has fetched.
func (t *Tab) Requests() ([]string, error) {
	return Evaluate[[]string](t, `performance.getEntriesByType("resource").map((entry) => entry.name)`)
}

// Screenshot writes the whole page to a PNG file.
func (t *Tab) Screenshot(path string) error {
	const lossless = 100
	data, err := chromedp.Run(t.ctx, chromedp.FullScreenshot(lossless))
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}
