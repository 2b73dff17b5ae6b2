package sandbox

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"muster/api"
	"muster/job"
	"muster/noded/container"
	"muster/noded/container/image"
	"muster/noded/data/cache"
)

// imageSource opens images on behalf of a job.
type imageSource struct {
	spec    *container.Spec
	options image.Options
}

func newImageSource(spec *container.Spec, notify func(string)) (*imageSource, error) {
	store, err := cache.Open(spec.Cache.Dir, spec.Cache.MaxBytes)
	if err != nil {
		return nil, err
	}
	s := &imageSource{spec: spec}
	s.options = image.Options{
		Store:              store,
		SharedDir:          spec.Cache.SharedDir,
		SharedMaxBytes:     spec.Cache.SharedMaxBytes,
		UID:                spec.User.UID,
		InsecureRegistries: spec.Site.InsecureRegistries,
		InternalRegistries: spec.Site.InternalRegistries,
		Mirrors:            spec.Site.Mirrors,
		PinsDigests:        spec.WantsSpares && spec.FirstNode,
		Pin:                s.pin,
		Notify:             notify,
		Display:            image.Display(spec.Display),
	}
	return s, nil
}

// open opens the image of --container-image. Only the attempt's first use of an image on this node
// contacts the registry and the controllers; later steps find the result in the attempt's directory.
func (s *imageSource) open(ctx context.Context) (*image.Image, error) {
	requested := s.spec.Options.Image
	link := filepath.Join(s.spec.AttemptDir, fmt.Sprintf("image-%x", sha256.Sum256([]byte(requested))))
	if resolved, err := os.Readlink(link); err == nil {
		return s.reopen(ctx, resolved, "")
	}
	defer announcePull()()
	img, err := image.Open(ctx, requested, s.options)
	if err != nil {
		return nil, err
	}
	// A symbolic link is an atomic one-line file. Without it, the next step only takes longer.
	os.Symlink(img.Source, link)
	return img, nil
}

// announcePull renames the process until restore is called. The pull works without that, so errors are ignored.
func announcePull() (restore func()) {
	const file = "/proc/self/comm"
	name, _ := os.ReadFile(file)
	os.WriteFile(file, []byte(container.PullingName), 0)
	return func() { os.WriteFile(file, bytes.TrimSuffix(name, []byte("\n")), 0) }
}

// reopen opens an image that the user has opened before, given its Source and, optionally, its Version.
func (s *imageSource) reopen(ctx context.Context, source, version string) (*image.Image, error) {
	defer announcePull()()
	options := s.options
	options.Verified = true
	options.Version = version
	return image.Open(ctx, source, options)
}

// pin implements image.Options.Pin with the job's record on the controllers.
func (s *imageSource) pin(reference string, resolve func() (string, error)) (string, error) {
	client := api.New(s.spec.Socket)
	defer client.Close()
	client.KeepWaiting()
	propose := func(digest string) (string, error) {
		request := &api.PinImageRequest{Job: s.spec.Job, Pin: job.ImagePin{Reference: reference, Digest: digest}}
		var pinned api.PinImageReply
		if err := api.MethodPinImage.Invoke(client, request, &pinned); err != nil {
			return "", fmt.Errorf("record the image's digest in job %d: %w", s.spec.Job, err)
		}
		return pinned.Digest, nil
	}
	digest, err := propose("")
	if err != nil || digest != "" {
		return digest, err
	}
	digest, err = resolve()
	if err != nil {
		return "", err
	}
	return propose(digest)
}
