// Package portfilter closes TCP ports to other hosts and to all but one local user, with nftables. Its rules are in a
// table of their own, so they can only add to what the site's firewall refuses. In the syntax of nft(8), they are:
//
//	chain input {
//		tcp dport @ports iif != lo reject with tcp reset
//	}
//	chain output {
//		tcp dport @ports oif lo tcp dport . meta skuid @callers accept
//		tcp dport @ports oif lo tcp dport . meta skuid != @callers reject with tcp reset
//		tcp dport @ports oif lo tcp flags syn / syn,ack reject with tcp reset
//	}
//
// A connection to any of the host's own addresses passes through lo. The rules need no connection tracking, and also end
// a connection that was made while they were missing. The last one is for packets without a user: those of a closed
// socket pass, but the kernel's own sockets cannot connect.
package portfilter

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Table names an nftables table. It outlives the process that has created it. Changing it needs CAP_NET_ADMIN.
type Table string

// TableOf returns the table of the daemon with the given data directory. The nodes of a development cluster share a
// network, so each needs its own.
func TableOf(dataDir string) Table {
	sum := sha256.Sum256([]byte(dataDir))
	return Table(fmt.Sprintf("muster-%x", sum[:6]))
}

func (t Table) object() *nftables.Table {
	return &nftables.Table{Family: nftables.TableFamilyINet, Name: string(t)}
}

// maxElements keeps a list of set elements within the 64 KiB of a netlink attribute.
const maxElements = 1000

// Set replaces the table atomically. owners holds the UID that may connect to each port, as may this process's user.
func (t Table) Set(owners map[uint16]uint32) error {
	var ports, callers []nftables.SetElement
	for port, owner := range owners {
		key := binary.BigEndian.AppendUint16(nil, port)
		ports = append(ports, nftables.SetElement{Key: key})
		for _, uid := range slices.Compact([]uint32{owner, uint32(os.Geteuid())}) {
			padded := slices.Concat(key, []byte{0, 0}) // each part of a key fills a register of four bytes
			callers = append(callers, nftables.SetElement{Key: binary.NativeEndian.AppendUint32(padded, uid)})
		}
	}
	var batch nftables.Conn
	table := t.object()
	batch.DelTable(batch.AddTable(table)) // only an existing table can be deleted
	batch.AddTable(table)
	portSet := &nftables.Set{Table: table, Name: "ports", KeyType: nftables.TypeInetService}
	callerSet := &nftables.Set{Table: table, Name: "callers", KeyType: nftables.MustConcatSetType(nftables.TypeInetService, nftables.TypeUID)}
	if err := errors.Join(addSet(&batch, portSet, ports), addSet(&batch, callerSet, callers)); err != nil {
		return err
	}
	accept := []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	reject := []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}
	local := toPorts(portSet, expr.MetaKeyOIF, expr.CmpOpEq)
	addChain(&batch, table, "input", nftables.ChainHookInput, slices.Concat(toPorts(portSet, expr.MetaKeyIIF, expr.CmpOpNeq), reject))
	addChain(&batch, table, "output", nftables.ChainHookOutput,
		slices.Concat(local, fromCallers(callerSet, true), accept),
		slices.Concat(local, fromCallers(callerSet, false), reject),
		slices.Concat(local, opensConnection(), reject))
	if err := batch.Flush(); err != nil {
		if errno, ok := errors.AsType[unix.Errno](err); ok { // each message of the batch may have failed
			err = errno
		}
		return fmt.Errorf("set the nftables table: %w", err)
	}
	return nil
}

// IsSet reports whether the rules are known to be in place. A reload of the site's firewall may have flushed them.
func (t Table) IsSet() bool {
	rules, err := new(nftables.Conn).GetRules(t.object(), &nftables.Chain{Name: "output"})
	return err == nil && len(rules) > 0
}

// Remove deletes the table if IsSet.
func (t Table) Remove() error {
	if !t.IsSet() {
		return nil
	}
	var batch nftables.Conn
	batch.DelTable(t.object())
	if err := batch.Flush(); err != nil {
		return fmt.Errorf("delete the nftables table %s: %w", t, err)
	}
	return nil
}

func addSet(batch *nftables.Conn, set *nftables.Set, elements []nftables.SetElement) error {
	err := batch.AddSet(set, nil)
	for chunk := range slices.Chunk(elements, maxElements) {
		err = errors.Join(err, batch.SetAddElements(set, chunk))
	}
	return err
}

// The TCP header (RFC 9293, section 3.1).
const (
	portOffset  = 2 // of the destination
	flagsOffset = 13
	flagSYN     = 0x02
	flagACK     = 0x10
)

// The kernel's registers overlap: nextRegister is the second four bytes of register.
const (
	register     = unix.NFT_REG_1
	nextRegister = unix.NFT_REG32_01
)

// loopbackIndex is the index of lo in every network namespace.
const loopbackIndex = 1

func addChain(batch *nftables.Conn, table *nftables.Table, name string, hook *nftables.ChainHook, rules ...[]expr.Any) {
	chain := batch.AddChain(&nftables.Chain{Table: table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: nftables.ChainPriorityFilter})
	for _, rule := range rules {
		batch.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
	}
}

func loadHeader(offset, length uint32) expr.Any {
	return &expr.Payload{Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: length, DestRegister: register}
}

// toPorts matches TCP packets to the ports for which the comparison of a network interface with lo holds.
func toPorts(ports *nftables.Set, device expr.MetaKey, comparison expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register},
		&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: []byte{unix.IPPROTO_TCP}},
		loadHeader(portOffset, 2),
		&expr.Lookup{SourceRegister: register, SetName: ports.Name, SetID: ports.ID},
		&expr.Meta{Key: device, Register: register},
		&expr.Cmp{Op: comparison, Register: register, Data: binary.NativeEndian.AppendUint32(nil, loopbackIndex)},
	}
}

func fromCallers(callers *nftables.Set, isListed bool) []expr.Any {
	return []expr.Any{
		loadHeader(portOffset, 2),
		&expr.Meta{Key: expr.MetaKeySKUID, Register: nextRegister},
		&expr.Lookup{SourceRegister: register, SetName: callers.Name, SetID: callers.ID, Invert: !isListed},
	}
}

func opensConnection() []expr.Any {
	return []expr.Any{
		loadHeader(flagsOffset, 1),
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 1, Mask: []byte{flagSYN | flagACK}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: []byte{flagSYN}},
	}
}
