package shepherd

import (
	"errors"
	"fmt"
	"io"

	"golang.org/x/sys/unix"

	"muster/internal/wire"
)

// View asks for a FUSE file system over one of the user's directories. The first launch of an attempt mounts it, and starts its
// server outside the job's cgroups. The server is killed when the attempt is released.
type View struct {
	Dir    string `wire:"1,since=2"` // the mount point, which is resolved as the user
	Server string `wire:"2,since=2"` // a program that has the subcommand ViewCommand
	// The remaining fields are for the server; see job.Snapshot.
	Store  string `wire:"3,since=2"`
	ID     string `wire:"4,since=2"`
	NoBind bool   `wire:"5,since=2"`
	Job    string `wire:"6,since=2"` // as it is shown to users
}

// ViewLoss says that the view of an attempt could not be mounted, or has stopped working. The attempt's later launches fail.
// The shepherd keeps the record until the attempt is released.
type ViewLoss struct {
	Key  Key    `wire:"1,since=2"`
	Text string `wire:"2,since=2"`
}

// ViewCommand is the subcommand of View.Server. It must call RunHelper, so that the user cannot take its descriptors.
const ViewCommand = "serve-view"

// The descriptors of a view's server.
const (
	// ViewSocketFD is a packet socket to the shepherd, which carries these messages:
	//
	//	to the server:    View
	//	to the shepherd:  ViewStatus, when the server is ready
	//	to the server:    an empty ViewStatus, when the device can be read
	//	to the server:    an empty ViewStatus with the standard error of the batch script, if that starts on this node
	//	to the shepherd:  ViewStatus, if the server gives up
	ViewSocketFD = 3
	// ViewDeviceFD is the open FUSEDevice.
	ViewDeviceFD = 4
)

// FUSEDevice is opened by the shepherd, so users need no access to it.
const FUSEDevice = "/dev/fuse"

// Limits of a view.
const (
	// MaxViewBinds bounds ViewStatus.Binds.
	MaxViewBinds = 256
	// MaxViewMessageBytes bounds a message on ViewSocketFD.
	MaxViewMessageBytes = 64 << 10
	// MaxViewTransferBytes is the size of the largest read or write request.
	MaxViewTransferBytes = 1 << 20
)

// ViewStatus is a message on ViewSocketFD.
type ViewStatus struct {
	Err string `wire:"1,since=2"` // why the server gives up
	// Binds lists directories, relative to View.Dir, that the job should use directly.
	Binds []string `wire:"2,since=2"`
}

// SendViewMessage sends a message on a view's socket, with some descriptors. It does not block.
func SendViewMessage(socket int, m wire.Message, files ...int) error {
	var rights []byte
	if len(files) > 0 {
		rights = unix.UnixRights(files...)
	}
	packet := wire.Encode([]byte{0}, m) // an empty packet would look like the end
	if len(packet) > MaxViewMessageBytes {
		return unix.EMSGSIZE
	}
	return unix.Sendmsg(socket, packet, rights, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}

// ReceiveViewMessage waits for a message on a view's socket. It returns io.EOF if the other end is closed, and EINTR if a signal
// interrupts it. A descriptor that comes with the message is stored in file, or discarded if that is nil.
func ReceiveViewMessage(socket int, m wire.Message, file *int) error {
	packet := make([]byte, MaxViewMessageBytes)
	var control []byte
	if file != nil {
		control = make([]byte, unix.CmsgSpace(4))
	}
	n, controlBytes, _, _, err := unix.Recvmsg(socket, packet, control, unix.MSG_CMSG_CLOEXEC)
	if errors.Is(err, unix.ECONNRESET) { // the other end has left a message unread; its own last one follows
		return ReceiveViewMessage(socket, m, file)
	}
	if err != nil {
		return err
	}
	if n == 0 {
		return io.EOF
	}
	if controlBytes > 0 {
		headers, err := unix.ParseSocketControlMessage(control[:controlBytes])
		if err != nil {
			return err
		}
		files, err := unix.ParseUnixRights(&headers[0])
		if err != nil {
			return fmt.Errorf("receive a descriptor: %w", err)
		}
		*file = files[0]
	}
	return wire.DecodeUntrusted(packet[1:n], m)
}

// CheckFUSE returns an error if the calling process cannot open FUSEDevice.
func CheckFUSE() error {
	fd, err := unix.Open(FUSEDevice, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open %s: %w", FUSEDevice, err)
	}
	return unix.Close(fd)
}
