package accounts

import (
	"muster/accounting"
	"muster/api"
	"muster/internal/wire"
)

// Limits on the changes of users without operator rights, who could otherwise fill the controllers'
// memory through an account that they coordinate.
const (
	maxUnprivilegedRequestBytes = 256 << 10
	maxUnprivilegedAdditions    = 10_000   // associations and WCKeys in one request
	maxUnprivilegedRegistry     = 16 << 20 // bytes beyond which only operators may grow the registry
)

// checkRequestSize rejects an oversized request body from a user without operator rights.
func (tx *transaction) checkRequestSize(body []byte) error {
	if !tx.isOperator && len(body) > maxUnprivilegedRequestBytes {
		return api.Errorf(api.ErrInvalid, " The request exceeds the limit of %d bytes; split it", maxUnprivilegedRequestBytes)
	}
	return nil
}

// checkAdditions rejects a request to add too many associations and WCKeys from a user without
// operator rights.
func (tx *transaction) checkAdditions(count int) error {
	if !tx.isOperator && count > maxUnprivilegedAdditions {
		return api.Errorf(api.ErrInvalid, " The request would add %d associations or WCKeys, which exceeds the limit of %d; split it",
			count, maxUnprivilegedAdditions)
	}
	return nil
}

// checkGrowth rejects a coordinator's changes if they enlarge the registry to next and next is
// over the limit.
func (tx *transaction) checkGrowth(user string, next *accounting.Registry) error {
	if tx.isOperator || tx.changesOnlyOwnDefaults(user) {
		return nil
	}
	if size := registrySize(next); size > maxUnprivilegedRegistry && size > registrySize(tx.registry) {
		return api.Errorf(api.ErrInvalid, " Accounts, users and associations would exceed the limit of %d MiB for coordinators; ask an operator",
			maxUnprivilegedRegistry>>20)
	}
	return nil
}

// registrySize returns the total wire.Size of the records that a coordinator can change.
func registrySize(r *accounting.Registry) int {
	return totalSize(r.Accounts) + totalSize(r.Users) + totalSize(r.Assocs)
}

func totalSize[M wire.Message](records []M) (sum int) {
	var sizer wire.Sizer
	for _, m := range records {
		sum += sizer.Size(m)
	}
	return sum
}
