package property

// scenarios returns the scenarios of TestSearch by name.
func scenarios() map[string]scenario {
	const (
		preempt  = "preempt = \"qos\"\n"
		balanced = "order = \"balanced\"\n"
		share    = "def_share_per_gpu = true\n"
		reserves = share + "gpu_node_reserves = true\n"
		weighted = "[priority]\nqos = 1000\n"
		aging    = "[priority]\nage = 1000\nmax_age = \"10m\"\njob_size = 1000\n"
		tiered   = aging + "qos_tier = true\n"
		turns    = balanced + "[priority]\ntake_turns = true\n"
		teams    = "account phys set grpjobs=100"
		halves   = "[[partition]]\nname = \"left\"\nnodes = \"LEFT\"\n[[partition]]\nname = \"right\"\nnodes = \"RIGHT\"\n"
		half     = "Nodes=n[1-HALF] Duration=40 "
	)
	qos := func(normal, high string) []string {
		return []string{"modify qos normal set priority=1 " + normal, "add qos high priority=10 preempt=normal " + high, "add qos top priority=20 preempt=normal,high"}
	}
	ranked := []string{"", "qos=high", "qos=top"}
	defaultQOS := qos("", "")
	inReservation := []string{"", "reservation=r0 nodes=1"}
	shards := []string{"gres=shard:1", "gres=shard:2 cpus-per-task=1", "gres=shard:3 cpus-per-task=1"}
	boundGPUs := []string{"gres=gpu:1 cpus-per-task=3" + enforceBinding, "gres=gpu:2" + enforceBinding}
	multiPartition := []string{"partition=left,right nodes=1", "partition=right,left nodes=2", "partition=left,main nodes=1", "partition=right nodes=1"}
	sweeps := []string{"account=bio", "array=1-4", "account=bio array=1-6", "account=bio array=1-5%2"}
	segments := []string{"nodes=2", "nodes=3", "nodes=4 segment=2", "nodes=2 segment=1"}
	switchOptions := []string{"nodes=2 switches=1@5", "nodes=3 switches=1@3", "nodes=2 switches=1@20", "nodes=2 switches=1@4 array=1-2"}
	return map[string]scenario{
		"hetero":           {hetero: true},
		"hetero-tier":      {hetero: true, conf: tiered, sacctmgr: defaultQOS, options: ranked},
		"hetero-balanced":  {hetero: true, conf: balanced},
		"hetero-reorder":   {hetero: true, conf: weighted, reorder: true},
		"several":          {conf: halves, options: multiPartition},
		"several-tier":     {conf: tiered + halves, sacctmgr: defaultQOS, options: append(multiPartition, "qos=high", "qos=high "+multiPartition[0], "qos=high "+multiPartition[1])},
		"several-reorder":  {conf: weighted + halves, options: multiPartition, reorder: true},
		"preempt-several":  {conf: preempt + weighted + halves, sacctmgr: defaultQOS, options: append(multiPartition, "qos=high", "qos=high "+multiPartition[0], "qos=top "+multiPartition[1])},
		"preempt-blocks":   {blocks: true, conf: preempt + weighted, sacctmgr: defaultQOS, options: append(segments, "qos=high", "qos=high nodes=2", "qos=top "+segments[2])},
		"preempt-hetero":   {hetero: true, conf: preempt + weighted, sacctmgr: defaultQOS, options: ranked},
		"preempt-reorder":  {reorder: true, conf: preempt + weighted, sacctmgr: defaultQOS, options: ranked},
		"several-arrays":   {conf: halves, options: append(multiPartition, "array=1-3 "+multiPartition[0])},
		"reorder":          {conf: weighted, reorder: true},
		"reorder-balanced": {conf: balanced + weighted, reorder: true},
		"blocks":           {blocks: true, options: segments},
		"blocks-balanced":  {blocks: true, conf: balanced, options: segments},
		"blocks-reorder":   {blocks: true, conf: weighted, options: segments, reorder: true},
		"arrays":           {options: []string{"array=1-3", "array=1-6"}},
		"preempt-arrays":   {conf: preempt + weighted, sacctmgr: defaultQOS, options: []string{"qos=high", "array=1-4"}},
		"tier-arrays":      {conf: tiered, sacctmgr: defaultQOS, options: []string{"", "qos=high", "qos=high array=1-3", "qos=high array=1-2"}},
		"tier-shortened":   {conf: tiered, sacctmgr: defaultQOS, options: []string{"", "qos=high", "qos=high time=20 time-min=3"}},
		"switches":         {switches: true, options: switchOptions},
		"switch-balanced":  {switches: true, conf: balanced, options: switchOptions},
		"switches-hetero":  {switches: true, hetero: true, options: []string{switchOptions[0], switchOptions[2], "nodes=2 switches=1@2"}},
		"grace-hetero":     {hetero: true, conf: preempt + weighted, sacctmgr: qos("gracetime=45", "gracetime=15"), options: ranked},
		"plain":            {},
		"balanced":         {conf: balanced},
		"depth-all":        {conf: balanced + "reservation_depth = 1000"},
		"depth-qos":        {conf: balanced + aging + "qos = 500", sacctmgr: defaultQOS, options: ranked},
		"depth-slurm":      {conf: "reservation_depth = 2\n" + weighted, sacctmgr: defaultQOS, options: ranked},
		"depth-arrays":     {conf: balanced, options: []string{"array=1-4", "array=1-5%2"}},
		"depth-partitions": {conf: balanced + halves, options: append([]string{"partition=left,right nodes=1 array=1-3"}, multiPartition...)},
		"turns-arrays":     {conf: turns, limit: teams, options: sweeps},
		"turns-hetero":     {hetero: true, conf: turns, limit: teams, options: sweeps[:1]},
		"turns-limit":      {conf: turns, limit: "account phys set grpjobs=2", options: sweeps},
		"turns-magnetic":   {conf: turns + halves, limit: teams, reservations: []string{half + "Flags=MAGNETIC"}, options: append(sweeps, multiPartition...)},
		"turns-preempt":    {conf: preempt + turns, limit: teams, sacctmgr: defaultQOS, options: append(sweeps, ranked...)},
		"aging":            {conf: aging},
		"tier":             {conf: tiered, sacctmgr: defaultQOS, options: ranked},
		"tier-balanced":    {conf: balanced + "[priority]\nqos_tier = true", sacctmgr: defaultQOS, options: ranked},
		"preempt":          {conf: preempt + weighted, sacctmgr: defaultQOS, options: ranked},
		"preempt-tier":     {conf: preempt + tiered, sacctmgr: defaultQOS, options: ranked},
		"preempt-fifo":     {conf: preempt, sacctmgr: defaultQOS, options: ranked},
		"preempt-balanced": {conf: preempt + balanced + weighted, sacctmgr: defaultQOS, options: ranked},
		"preempt-default":  {conf: preempt + balanced, sacctmgr: defaultQOS, options: ranked},
		"grace":            {conf: preempt + weighted, sacctmgr: qos("gracetime=45", "gracetime=15"), options: ranked},
		"exempt":           {conf: preempt + "preempt_exempt_time = \"2m\"\n" + weighted, sacctmgr: defaultQOS, options: ranked},
		"suspend":          {conf: preempt + "preempt_mode = \"SUSPEND\"\n" + weighted, sacctmgr: defaultQOS, options: ranked},
		"modes":            {conf: preempt + weighted, sacctmgr: qos("preemptmode=suspend", "preemptmode=cancel"), options: ranked},
		"preempt-deadline": {conf: preempt + weighted, sacctmgr: qos("gracetime=200", ""), options: []string{"", "qos=high time=9 deadline=SOON"}},
		"preempt-throttle": {conf: preempt + weighted, sacctmgr: defaultQOS, options: []string{"qos=high", "array=1-5%2"}},
		"preempt-shards":   {conf: preempt + weighted, gres: `, "shard:16"`, sacctmgr: defaultQOS, options: append(shards, "qos=high", "qos=high gres=shard:3")},
		"preempt-sockets":  {conf: preempt + weighted, sacctmgr: defaultQOS, options: []string{"", "qos=high " + boundGPUs[0]}},
		"preempt-shared":   {conf: preempt + weighted, partition: `oversubscribe = "FORCE:2"`, sacctmgr: defaultQOS, options: ranked},
		"deadline":         {options: []string{"deadline=SOON", "deadline=SOON time=60 time-min=2"}},
		"begin":            {options: []string{"begin=SOON", "dependency=afterany:EARLIER", "dependency=after:EARLIER"}},
		"throttle":         {options: []string{"array=1-5%2", "array=1-3", "array=1-3%1"}},
		"force":            {partition: `oversubscribe = "FORCE:2"`},
		"oversubscribe":    {partition: `oversubscribe = "YES:2"`, options: []string{"oversubscribe"}},
		"reserved":         {reservations: []string{half}, options: inReservation},
		"flex":             {reservations: []string{half + "Flags=FLEX"}, options: []string{"", "reservation=r0"}},
		"magnetic":         {reservations: []string{half + "Flags=MAGNETIC"}, options: inReservation},
		"magnetic-arrays":  {conf: halves, reservations: []string{half + "Flags=MAGNETIC"}, options: append(multiPartition, "array=1-5%2", "array=1-3")},
		"magnetic-tier":    {conf: preempt + tiered, sacctmgr: defaultQOS, reservations: []string{half + "Flags=MAGNETIC"}, options: ranked},
		"magnetic-limit":   {limit: "account phys set grpjobs=3", reservations: []string{half + "Flags=MAGNETIC"}, options: []string{"account=bio"}},
		"either":           {reservations: []string{"Nodes=n1 Duration=400", "Nodes=n2 Duration=400"}, options: []string{"reservation=r0,r1 nodes=1"}},
		"overlap":          {reservations: []string{half, "Nodes=n[1-THIRD] Duration=15 Flags=OVERLAP"}, options: append(inReservation, "reservation=r1 nodes=1")},
		"replace":          {reservations: []string{"NodeCnt=THIRD Duration=40 Flags=REPLACE"}, options: inReservation},
		"cores":            {reservations: []string{half + "CoreCnt=CORES"}, options: []string{"", "reservation=r0 nodes=1 cpus-per-task=2"}},
		"cores-flex":       {reservations: []string{half + "CoreCnt=CORES Flags=FLEX"}, options: inReservation},
		"cores-magnetic":   {reservations: []string{half + "CoreCnt=CORES Flags=MAGNETIC"}},
		"shards":           {gres: `, "shard:16"`, options: shards},
		"share":            {conf: share},
		"share-sockets":    {conf: share, options: boundGPUs},
		"share-preempt":    {conf: share + preempt + weighted, sacctmgr: defaultQOS, options: ranked},
		"share-limit":      {conf: share, limit: "account phys set grptres=cpu=16", options: []string{"account=bio", "nodes=2"}},
		"share-cores":      {conf: share, reservations: []string{half + "CoreCnt=CORES"}, options: []string{"", "reservation=r0 nodes=1 cpus-per-task=2"}},
		"reserves":         {conf: reserves},
		"reserves-preempt": {conf: reserves + preempt + weighted, sacctmgr: defaultQOS, options: ranked},
		"sockets":          {options: boundGPUs},
		"limit-cpus":       {limit: "account phys set grptres=cpu=16", options: []string{"account=bio", "nodes=2"}},
		"limit-balanced":   {conf: balanced, limit: "account phys set grpjobs=2", options: []string{"account=bio", ""}},
		"limit-aging":      {conf: aging, limit: "account phys set grpjobs=3", options: []string{"account=bio", ""}},
		"limit-preempt":    {conf: preempt + weighted, limit: "account phys set grpjobs=3", sacctmgr: defaultQOS, options: append(ranked, "account=bio")},
		"licenses":         {conf: preempt + weighted, sacctmgr: defaultQOS, options: []string{"licenses=foo:2", "qos=high", "qos=high licenses=foo:3"}},
		"limit":            {limit: "account phys set grpjobs=2", options: []string{"account=bio"}},
	}
}

// regressionRuns returns, by scenario name, the runs that have found a bug in the past.
func regressionRuns() map[string][]runParams {
	return map[string][]runParams{
		"arrays":           {{4, 24, 7}, {4, 24, 66}, {4, 24, 75}, {4, 24, 312}},
		"cores-flex":       {{4, 24, 4}, {4, 24, 2}, {8, 72, 8}},
		"either":           {{4, 24, 33}},
		"exempt":           {{4, 24, 36}, {8, 72, 24}},
		"grace":            {{4, 24, 0}, {4, 24, 22}, {8, 72, 39}},
		"hetero-reorder":   {{4, 24, 0}, {4, 24, 1}, {4, 24, 13}},
		"hetero-balanced":  {{4, 24, 23}},
		"preempt-hetero":   {{6, 36, 16}},
		"limit-preempt":    {{4, 24, 1044}, {6, 48, 15}},
		"preempt-shards":   {{6, 48, 2013}, {6, 48, 2030}, {6, 48, 2036}},
		"magnetic":         {{4, 24, 0}},
		"modes":            {{4, 24, 0}, {4, 24, 1}, {4, 24, 29}, {4, 24, 33}, {8, 72, 0}},
		"preempt-deadline": {{4, 24, 2}},
		"preempt-default":  {{4, 24, 1}},
		"preempt-throttle": {{4, 24, 0}},
		"preempt-tier":     {{4, 24, 1}},
		"replace":          {{4, 24, 46}},
		"reserves":         {{4, 24, 26}},
		"share-limit":      {{4, 24, 18}},
		"share-preempt":    {{4, 36, 79}},
		"sockets":          {{8, 72, 4}, {8, 72, 11}, {8, 72, 17}},
		"suspend":          {{4, 24, 36}, {8, 72, 44}},
		"switches-hetero":  {{8, 48, 18}},
		"throttle":         {{4, 24, 0}, {4, 24, 1018}},
		"tier-arrays":      {{4, 24, 115}, {4, 24, 391}},
		"tier":             {{4, 24, 5}, {4, 24, 7}},
	}
}
