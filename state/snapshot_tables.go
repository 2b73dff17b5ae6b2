package state

import (
	"encoding/binary"

	"muster/accounting"
	"muster/conf/settings"
	"muster/internal/paged"
	"muster/internal/wire"
)

// storedTables lists the tables of a snapshot file. Their order is part of the format.
var storedTables = []struct {
	number byte
	write  func(*snapshotWriter, *Snapshot) // writes all records
	load   func(*restorer, []byte) error    // loads one record
}{
	{tableCluster, writeCluster, loadCluster},
	{tableConfigurations, writeConfigurations, loadConfiguration},
	{tableNodes, writeNodes, loadNode},
	{tablePartitions, writePartitions, loadPartition},
	{tableReservations, writeReservations, loadReservation},
	{tableRegistry, writeRegistry, loadRegistry},
	{tableTrust, writeTrust, loadTrust},
	{tableBreaker, writeBreakers, loadBreakers},
	{tableUsage, writeUsage, loadUsage},
	{tableJobs, writeJobs, nil}, // loaded in parallel; see snapshot_decode.go
	{tableResults, writeResults, loadResult},
	{tableCrontabs, writeCrontabs, loadCrontab},
	{tableServices, writeServices, loadService},
	{tableMails, writeMails, loadMail},
	{tableEventLog, writeEventLog, loadEvent},
	{tableAlerts, writeAlerts, loadAlert},
	{tableWakeups, writeWakeups, loadWakeup},
	{tablePromises, writePromises, loadPromise},
	{tableRollout, writeRollout, loadRollout},
	{tableIdleNotices, writeIdleNotices, loadIdleNotices},
	{tableDestinations, writeDestinations, loadDestination},
	{tableEndings, writeEndings, loadEnding},
}

// cutKey splits what putNumbered has written.
func cutKey(b []byte) (key uint64, record []byte) {
	key, size := binary.Uvarint(b)
	return key, b[max(size, 0):]
}

func writeCluster(sw *snapshotWriter, s *Snapshot) {
	sw.put(tableCluster, s.cluster)
}

func loadCluster(s *restorer, b []byte) error {
	s.t.work.cluster = &settings.Cluster{}
	if err := wire.DecodeStrict(b, s.t.work.cluster); err != nil {
		return err
	}
	// An empty cluster, before the first Configure, is not part of the hash.
	if len(b) > 0 {
		s.t.work.clusterHash = s.addToHash(tableCluster, 0, b)
	}
	return nil
}

func writeConfigurations(sw *snapshotWriter, s *Snapshot) {
	for _, v := range s.configs {
		sw.put(tableConfigurations, &v.Configuration)
	}
}

func loadConfiguration(s *restorer, b []byte) error {
	row := &configurationRow{}
	if err := wire.DecodeStrict(b, &row.Configuration); err != nil {
		return err
	}
	row.hash = s.addToHash(tableConfigurations, row.Serial, b)
	s.t.work.configs = append(s.t.work.configs, row)
	return nil
}

func writeNodes(sw *snapshotWriter, s *Snapshot) {
	for _, n := range paged.All(&s.nodes) {
		sw.put(tableNodes, &n.Node)
	}
}

func loadNode(s *restorer, b []byte) error {
	row := &nodeRow{}
	if err := wire.DecodeStrict(b, &row.Node); err != nil {
		return err
	}
	row.hash = s.addToHash(tableNodes, uint64(row.ID), b)
	s.t.work.cpus += uint64(row.Size().CPUs)
	paged.Set(&s.t.work.nodes, s.t.epoch, uint64(row.ID), row)
	return nil
}

func writePartitions(sw *snapshotWriter, s *Snapshot) {
	for _, p := range s.partitions {
		sw.put(tablePartitions, &p.Partition)
	}
}

func loadPartition(s *restorer, b []byte) error {
	row := &partitionRow{}
	if err := wire.DecodeStrict(b, &row.Partition); err != nil {
		return err
	}
	row.members, row.hash = nodeSet(row.Nodes), s.addToHash(tablePartitions, 0, b)
	s.t.work.partitions = append(s.t.work.partitions, row)
	return nil
}

func writeReservations(sw *snapshotWriter, s *Snapshot) {
	for _, v := range s.reservations {
		sw.put(tableReservations, &v.Reservation)
	}
}

func loadReservation(s *restorer, b []byte) error {
	row := &reservationRow{}
	if err := wire.DecodeStrict(b, &row.Reservation); err != nil {
		return err
	}
	row.members, row.hash = nodeSet(row.Nodes), s.addToHash(tableReservations, 0, b)
	s.t.work.reservations = append(s.t.work.reservations, row)
	return nil
}

func writeRegistry(sw *snapshotWriter, s *Snapshot) {
	if s.registry.Serial > 0 {
		all := serialRecord(s.registry)
		for _, r := range registryRecords(s.registry) {
			all.Changes = append(all.Changes, toChange(r))
		}
		sw.put(tableRegistry, all)
	}
}

func loadRegistry(s *restorer, b []byte) error {
	all := &UpdateRegistry{}
	if err := wire.DecodeStrict(b, all); err != nil {
		return err
	}
	empty := &accounting.Registry{}
	next, err := empty.With(all.Changes)
	if err != nil {
		return err
	}
	next.Serial = all.BaseSerial
	s.t.work.registry = next
	s.hash.add(s.t.hasher.hashRecord(tableRegistry, 1, serialRecord(next)))
	for _, r := range registryRecords(next) {
		s.hash.add(s.t.hasher.hashRecord(tableRegistry, 0, &registryRecord{r}))
	}
	return nil
}

func writeTrust(sw *snapshotWriter, s *Snapshot) {
	if !s.trust.isEmpty() {
		sw.put(tableTrust, s.trust)
	}
}

func loadTrust(s *restorer, b []byte) error {
	s.t.work.trust = &Trust{}
	s.addToHash(tableTrust, 0, b)
	return wire.DecodeStrict(b, s.t.work.trust)
}

func writeBreakers(sw *snapshotWriter, s *Snapshot) {
	if len(s.breakers.List) > 0 {
		sw.put(tableBreaker, &s.breakers)
	}
}

func loadBreakers(s *restorer, b []byte) error {
	s.addToHash(tableBreaker, 0, b)
	return wire.DecodeStrict(b, &s.t.work.breakers)
}

func writeUsage(sw *snapshotWriter, s *Snapshot) {
	btreeOf(s.usage).Scan(func(row *usageRow) bool {
		sw.put(tableUsage, &row.Usage)
		return true
	})
}

func loadUsage(s *restorer, b []byte) error {
	row := &usageRow{}
	if err := wire.DecodeStrict(b, &row.Usage); err != nil {
		return err
	}
	row.hash = s.addToHash(tableUsage, 0, b)
	btreeOf(s.t.work.usage).Set(row)
	return nil
}

func writeResults(sw *snapshotWriter, s *Snapshot) {
	for n, a := range paged.All(&s.results) {
		sw.putNumbered(tableResults, n, a)
	}
}

func loadResult(s *restorer, b []byte) error {
	n, b := cutKey(b)
	a := &resultRow{}
	if err := wire.DecodeStrict(b, a); err != nil {
		return err
	}
	a.hash = s.addToHash(tableResults, n, b)
	paged.Set(&s.t.work.results, s.t.epoch, n, a)
	s.t.resultKeys[a.id] = n
	return nil
}

func writeCrontabs(sw *snapshotWriter, s *Snapshot) {
	for _, row := range s.crontabs {
		sw.put(tableCrontabs, &row.Crontab)
	}
}

func loadCrontab(s *restorer, b []byte) error {
	row := &crontabRow{}
	if err := wire.DecodeStrict(b, &row.Crontab); err != nil {
		return err
	}
	row.hash = s.addToHash(tableCrontabs, uint64(row.UID), b)
	s.t.work.crontabs = append(s.t.work.crontabs, row)
	return nil
}

func writeServices(sw *snapshotWriter, s *Snapshot) {
	for v := range s.Services() {
		sw.put(tableServices, v)
	}
}

func loadService(s *restorer, b []byte) error {
	row := &serviceRow{}
	if err := wire.DecodeStrict(b, &row.Service); err != nil {
		return err
	}
	row.hash = s.addToHash(tableServices, uint64(row.ID), b)
	paged.Set(&s.t.work.services, s.t.epoch, uint64(row.ID), row)
	return nil
}

func writeMails(sw *snapshotWriter, s *Snapshot) {
	for n, row := range paged.All(&s.mails) {
		sw.putNumbered(tableMails, n, &row.event)
	}
}

func loadMail(s *restorer, b []byte) error {
	n, b := cutKey(b)
	mail := &mailRow{}
	if err := wire.DecodeStrict(b, &mail.event); err != nil {
		return err
	}
	mail.hash = s.addToHash(tableMails, n, b)
	paged.Set(&s.t.work.mails, s.t.epoch, n, mail)
	return nil
}

func writeDestinations(sw *snapshotWriter, s *Snapshot) {
	for d := range s.Destinations() {
		sw.put(tableDestinations, d)
	}
}

func loadDestination(s *restorer, b []byte) error {
	row := &destinationRow{}
	if err := wire.DecodeStrict(b, &row.Destination); err != nil {
		return err
	}
	row.hash = s.addToHash(tableDestinations, uint64(row.UID), b)
	s.t.work.destinations = append(s.t.work.destinations, row)
	return nil
}

func writeEndings(sw *snapshotWriter, s *Snapshot) {
	for n, row := range paged.All(&s.endings) {
		sw.putNumbered(tableEndings, n, &row.event)
	}
}

func loadEnding(s *restorer, b []byte) error {
	n, b := cutKey(b)
	row := &mailRow{}
	if err := wire.DecodeStrict(b, &row.event); err != nil {
		return err
	}
	row.hash = s.addToHash(tableEndings, n, b)
	paged.Set(&s.t.work.endings, s.t.epoch, n, row)
	return nil
}

func writeEventLog(sw *snapshotWriter, s *Snapshot) {
	for i := range s.events {
		ringWrite(&s.events[i], sw, tableEventLog)
	}
}

func loadEvent(s *restorer, b []byte) error {
	n, b := cutKey(b)
	return s.t.loadEvent(n, b)
}

func writeAlerts(sw *snapshotWriter, s *Snapshot) {
	ringWrite(&s.alerts, sw, tableAlerts)
}

func loadAlert(s *restorer, b []byte) error {
	n, b := cutKey(b)
	return s.t.loadAlert(n, b)
}

func writeWakeups(sw *snapshotWriter, s *Snapshot) {
	for n, w := range paged.All(&s.deferred) {
		sw.putNumbered(tableWakeups, n, w)
	}
}

func loadWakeup(s *restorer, b []byte) error {
	n, b := cutKey(b)
	w := &deferredWakeup{}
	if err := wire.DecodeStrict(b, w); err != nil {
		return err
	}
	w.hash = s.addToHash(tableWakeups, n, b)
	paged.Set(&s.t.work.deferred, s.t.epoch, n, w)
	if w.isUnstarted() {
		s.t.unstarted[w.keys] = true
	}
	return nil
}

func writePromises(sw *snapshotWriter, s *Snapshot) {
	for _, p := range s.promises {
		sw.put(tablePromises, &p.PromisedStart)
	}
}

func loadPromise(s *restorer, b []byte) error {
	row := &promiseRow{}
	if err := wire.DecodeStrict(b, &row.PromisedStart); err != nil {
		return err
	}
	row.hash = s.addToHash(tablePromises, uint64(row.Job), b)
	s.t.work.promises = append(s.t.work.promises, row)
	return nil
}

func writeRollout(sw *snapshotWriter, s *Snapshot) {
	if s.rollout != nil {
		sw.put(tableRollout, s.rollout)
	}
}

func loadRollout(s *restorer, b []byte) error {
	s.t.work.rollout = &Rollout{}
	s.addToHash(tableRollout, 0, b)
	return wire.DecodeStrict(b, s.t.work.rollout)
}

func writeIdleNotices(sw *snapshotWriter, s *Snapshot) {
	if s.idleNotices != nil {
		sw.put(tableIdleNotices, s.idleNotices)
	}
}

func loadIdleNotices(s *restorer, b []byte) error {
	s.t.work.idleNotices = &idleNotices{}
	s.addToHash(tableIdleNotices, 0, b)
	return wire.DecodeStrict(b, s.t.work.idleNotices)
}
