package property

func scenarios() map[string]scenario {
	const (
		preempt  = "preempt = \"qos\"\n"
		balanced = "order = \"balanced\"\n"
		weighted = "[priority]\nqos = 1000\n"
		aging    = "[priority]\nage = 1000\nmax_age = \"10m\"\njob_size = 1000\n"
		tiered   = aging + "qos_tier = true\n"
		halves   = "[[partition]]\nname = \"left\"\nnodes = \"LEFT\"\n[[partition]]\nname = \"right\"\nnodes = \"RIGHT\"\n"
		half     = "Nodes=n[1-HALF] Duration=40 "
	)
	qos := func(normal, high string) []string {
		return []string{"modify qos normal set priority=1 " + normal, "add qos high priority=10 preempt=normal " + high, "add qos top priority=20 preempt=normal,high"}
	}
	ranked := []string{"", "qos=high", "qos=top"}
	plain := qos("", "")
	inside := []string{"", "reservation=r0 nodes=1"}
	shards := []string{"gres=shard:1", "gres=shard:2 cpus-per-task=1", "gres=shard:3 cpus-per-task=1"}
	bound := []string{"gres=gpu:1 cpus-per-task=3" + enforce, "gres=gpu:2" + enforce}
	several := []string{"partition=left,right nodes=1", "partition=right,left nodes=2", "partition=left,main nodes=1", "partition=right nodes=1"}
	segments := []string{"nodes=2", "nodes=3", "nodes=4 segment=2", "nodes=2 segment=1"}
	near := []string{"nodes=2 switches=1@5", "nodes=3 switches=1@3", "nodes=2 switches=1@20", "nodes=2 switches=1@4 array=1-2"}
	return map[string]scenario{
		"hetero":           {hetero: true},
		"hetero-tier":      {hetero: true, conf: tiered, manage: plain, options: ranked},
		"hetero-balanced":  {hetero: true, conf: balanced},
		"hetero-reorder":   {hetero: true, conf: weighted, reorder: true},
		"several":          {conf: halves, options: several},
		"several-tier":     {conf: tiered + halves, manage: plain, options: append(several, "qos=high", "qos=high "+several[0], "qos=high "+several[1])},
		"several-reorder":  {conf: weighted + halves, options: several, reorder: true},
		"preempt-several":  {conf: preempt + weighted + halves, manage: plain, options: append(several, "qos=high", "qos=high "+several[0], "qos=top "+several[1])},
		"preempt-blocks":   {blocks: true, conf: preempt + weighted, manage: plain, options: append(segments, "qos=high", "qos=high nodes=2", "qos=top "+segments[2])},
		"preempt-hetero":   {hetero: true, conf: preempt + weighted, manage: plain, options: ranked},
		"preempt-reorder":  {reorder: true, conf: preempt + weighted, manage: plain, options: ranked},
		"several-arrays":   {conf: halves, options: append(several, "array=1-3 "+several[0])},
		"reorder":          {conf: weighted, reorder: true},
		"reorder-balanced": {conf: balanced + weighted, reorder: true},
		"blocks":           {blocks: true, options: segments},
		"blocks-balanced":  {blocks: true, conf: balanced, options: segments},
		"blocks-reorder":   {blocks: true, conf: weighted, options: segments, reorder: true},
		"arrays":           {options: []string{"array=1-3", "array=1-6"}},
		"preempt-arrays":   {conf: preempt + weighted, manage: plain, options: []string{"qos=high", "array=1-4"}},
		"tier-arrays":      {conf: tiered, manage: plain, options: []string{"", "qos=high", "qos=high array=1-3", "qos=high array=1-2"}},
		"tier-shortened":   {conf: tiered, manage: plain, options: []string{"", "qos=high", "qos=high time=20 time-min=3"}},
		"switches":         {switches: true, options: near},
		"switch-balanced":  {switches: true, conf: balanced, options: near},
		"switches-hetero":  {switches: true, hetero: true, options: []string{near[0], near[2], "nodes=2 switches=1@2"}},
		"grace-hetero":     {hetero: true, conf: preempt + weighted, manage: qos("gracetime=45", "gracetime=15"), options: ranked},
		"plain":            {},
		"balanced":         {conf: balanced},
		"aging":            {conf: aging},
		"tier":             {conf: tiered, manage: plain, options: ranked},
		"tier-balanced":    {conf: balanced + "[priority]\nqos_tier = true", manage: plain, options: ranked},
		"preempt":          {conf: preempt + weighted, manage: plain, options: ranked},
		"preempt-tier":     {conf: preempt + tiered, manage: plain, options: ranked},
		"preempt-fifo":     {conf: preempt, manage: plain, options: ranked},
		"preempt-balanced": {conf: preempt + balanced + weighted, manage: plain, options: ranked},
		"preempt-default":  {conf: preempt + balanced, manage: plain, options: ranked},
		"grace":            {conf: preempt + weighted, manage: qos("gracetime=45", "gracetime=15"), options: ranked},
		"exempt":           {conf: preempt + "preempt_exempt_time = \"2m\"\n" + weighted, manage: plain, options: ranked},
		"suspend":          {conf: preempt + "preempt_mode = \"SUSPEND\"\n" + weighted, manage: plain, options: ranked},
		"modes":            {conf: preempt + weighted, manage: qos("preemptmode=suspend", "preemptmode=cancel"), options: ranked},
		"preempt-deadline": {conf: preempt + weighted, manage: qos("gracetime=200", ""), options: []string{"", "qos=high time=9 deadline=SOON"}},
		"preempt-throttle": {conf: preempt + weighted, manage: plain, options: []string{"qos=high", "array=1-5%2"}},
		"preempt-shards":   {conf: preempt + weighted, gres: `, "shard:16"`, manage: plain, options: append(shards, "qos=high", "qos=high gres=shard:3")},
		"preempt-sockets":  {conf: preempt + weighted, manage: plain, options: []string{"", "qos=high " + bound[0]}},
		"preempt-shared":   {conf: preempt + weighted, partition: `oversubscribe = "FORCE:2"`, manage: plain, options: ranked},
		"deadline":         {options: []string{"deadline=SOON", "deadline=SOON time=60 time-min=2"}},
		"begin":            {options: []string{"begin=SOON", "dependency=afterany:EARLIER", "dependency=after:EARLIER"}},
		"throttle":         {options: []string{"array=1-5%2", "array=1-3", "array=1-3%1"}},
		"force":            {partition: `oversubscribe = "FORCE:2"`},
		"oversubscribe":    {partition: `oversubscribe = "YES:2"`, options: []string{"oversubscribe"}},
		"reserved":         {reserve: []string{half}, options: inside},
		"flex":             {reserve: []string{half + "Flags=FLEX"}, options: []string{"", "reservation=r0"}},
		"magnetic":         {reserve: []string{half + "Flags=MAGNETIC"}, options: inside},
		"magnetic-arrays":  {conf: halves, reserve: []string{half + "Flags=MAGNETIC"}, options: append(several, "array=1-5%2", "array=1-3")},
		"magnetic-tier":    {conf: preempt + tiered, manage: plain, reserve: []string{half + "Flags=MAGNETIC"}, options: ranked},
		"magnetic-limit":   {limit: "account phys set grpjobs=3", reserve: []string{half + "Flags=MAGNETIC"}, options: []string{"account=bio"}},
		"either":           {reserve: []string{"Nodes=n1 Duration=400", "Nodes=n2 Duration=400"}, options: []string{"reservation=r0,r1 nodes=1"}},
		"overlap":          {reserve: []string{half, "Nodes=n[1-THIRD] Duration=15 Flags=OVERLAP"}, options: append(inside, "reservation=r1 nodes=1")},
		"replace":          {reserve: []string{"NodeCnt=THIRD Duration=40 Flags=REPLACE"}, options: inside},
		"cores":            {reserve: []string{half + "CoreCnt=CORES"}, options: []string{"", "reservation=r0 nodes=1 cpus-per-task=2"}},
		"cores-flex":       {reserve: []string{half + "CoreCnt=CORES Flags=FLEX"}, options: inside},
		"cores-magnetic":   {reserve: []string{half + "CoreCnt=CORES Flags=MAGNETIC"}},
		"shards":           {gres: `, "shard:16"`, options: shards},
		"sockets":          {options: bound},
		"limit-cpus":       {limit: "account phys set grptres=cpu=16", options: []string{"account=bio", "nodes=2"}},
		"limit-balanced":   {conf: balanced, limit: "account phys set grpjobs=2", options: []string{"account=bio", ""}},
		"limit-aging":      {conf: aging, limit: "account phys set grpjobs=3", options: []string{"account=bio", ""}},
		"limit-preempt":    {conf: preempt + weighted, limit: "account phys set grpjobs=3", manage: plain, options: append(ranked, "account=bio")},
		"licenses":         {conf: preempt + weighted, manage: plain, options: []string{"licenses=foo:2", "qos=high", "qos=high licenses=foo:3"}},
		"limit":            {limit: "account phys set grpjobs=2", options: []string{"account=bio"}},
	}
}

// foundFaults are the runs of each scenario that once failed.
func foundFaults() map[string][]run {
	return map[string][]run{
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
		"sockets":          {{8, 72, 4}, {8, 72, 11}, {8, 72, 17}},
		"suspend":          {{4, 24, 36}, {8, 72, 44}},
		"switches-hetero":  {{8, 48, 18}},
		"throttle":         {{4, 24, 0}, {4, 24, 1018}},
		"tier-arrays":      {{4, 24, 115}, {4, 24, 391}},
		"tier":             {{4, 24, 5}, {4, 24, 7}},
	}
}
