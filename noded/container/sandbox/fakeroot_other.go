//go:build !amd64 && !arm64

package sandbox

// auditArch matches no architecture, so the filter of fakeRoot allows every call.
const auditArch = 0

var archIdentityCalls = []uint32{}
