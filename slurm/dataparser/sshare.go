package dataparser

import (
	"math"
	"strconv"

	"muster/accounting"
	"muster/api"
	"muster/slurm"
)

// WriteShares writes l.Shares in the format of sshare --json. It needs l.TRES.
func WriteShares(w *Writer, l *api.AccountingList) {
	w.Map("shares", func() {
		writeRecords(w, "shares", l.Shares, accountingWriter{l}.writeShare)
		w.Int("total_shares", 0)
	})
}

func (b accountingWriter) writeShare(w *Writer, s *api.ShareRecord) {
	name := s.Account
	parent := s.Parent
	kind := "ASSOCIATION"
	if s.User != "" {
		name = s.User
		parent = s.Account
		kind = "USER"
	}
	w.Int("id", slurm.AssociationID(s.Account, s.User, s.Partition))
	w.String("cluster", b.list.Cluster)
	w.String("name", name)
	w.String("parent", parent)
	w.String("partition", s.Partition)
	writeRatio(w, "shares_normalized", s.NormShares)
	if ofParent := s.Shares == accounting.SharesOfParent; s.Depth == 0 || ofParent {
		w.Number("shares", false, s.Depth > 0, 0)
	} else {
		w.SetNumber("shares", int64(s.Shares))
	}
	w.Map("tres", func() {
		writeList := func(key string, amounts accounting.TRESList, value func(n uint64, isListed bool)) {
			writeRecords(w, key, b.list.TRES, func(w *Writer, name *string) {
				w.String("name", *name)
				value(amounts.Get(*name))
			})
		}
		writeList("run_seconds", s.RunSeconds, func(n uint64, _ bool) { w.SetNumber("value", int64(n)) })
		writeList("group_minutes", s.GrpTRESMins, func(n uint64, isSet bool) { w.Number("value", isSet, !isSet, int64(n)) })
		writeList("usage", s.UsedSeconds, func(n uint64, _ bool) { w.Decimal("value", decimal(n)+".0") })
	})
	writeRatio(w, "effective_usage", s.EffectiveUsage)
	writeRatio(w, "usage_normalized", s.NormUsage)
	w.Int("usage", int64(s.RawUsage))
	w.Map("fairshare", func() {
		writeRatio(w, "factor", s.FairShare)
		writeRatio(w, "level", s.LevelFS)
	})
	w.Strings("type", []string{kind})
}

func writeRatio(w *Writer, key string, r api.Ratio) {
	digits := ""
	if r != api.NoRatio && !math.IsInf(r.Float(), 0) {
		digits = strconv.FormatFloat(r.Float(), 'f', 6, 64)
	}
	decimalValue(digits)(w, key)
}
