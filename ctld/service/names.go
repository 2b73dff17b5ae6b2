package service

import (
	"muster/accounting"
	"muster/internal/naming"
)

// CheckName is naming.Check, but accepts a name that the registry has, because an earlier release or an import may have stored it.
func CheckName(r *accounting.Registry, kind naming.Kind, name string) error {
	err := naming.Check(kind, name)
	if err == nil || kind == naming.Account && r.HasAccountNamed(name) || kind == naming.QOS && r.HasQOSNamed(name) || kind == naming.User && r.User(name) != nil {
		return nil
	}
	return err
}
