// Package ansible tests the role in packaging/ansible over SSH, on hosts that it sets up as docs/admin/ansible.md says.
// The tests need root and the build tag full.
package ansible
