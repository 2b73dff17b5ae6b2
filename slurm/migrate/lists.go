package migrate

import (
	"strconv"
	"strings"

	"muster/slurm/slurmconf"
)

// This file holds the rules for the items of list parameters, such as SchedulerParameters.

const (
	reasonTuning      = "tunes Slurm's daemons and has no equivalent"
	reasonFrequencies = "Muster does not change CPU or GPU frequencies"
	reasonGang        = "there is no gang scheduling: jobs that share cores run at the same time, but jobs suspended by preemption still resume"
	reasonVictims     = "Muster always preempts the cheapest set of jobs, starting with the lowest QOS and tier (docs/internals/scheduler.md)"
	reasonNameService = "every node must resolve the users through its own name service"
)

func schedulerRules() []rule {
	return []rule{
		{"enable_user_top", setting("priority", "user_top", "true")},
		{"nohold_on_prolog_fail", setting("policy", "hold_on_prolog_fail", "false")},
		{"kill_invalid_depend", setting("policy", "kill_invalid_depend", "true")},
		{"max_script_size", convertMaxScriptSize},
		{"max_array_tasks", notEnforced("only max_array_size in [limits] bounds an array; lower it, or set MaxSubmitJobs with sacctmgr")},
		{"disable_job_shrink", notEnforced("users can shrink their running jobs")},
		{"jobs_per_user_per_hour", notEnforced("the rate of submissions is not limited; set MaxSubmitJobs with sacctmgr")},
		{"permit_job_expansion", changed("running jobs cannot gain nodes")},
		{"disable_hetjob_steps disable_hetero_steps", notEnforced("steps can span the components of a heterogeneous job")},
		{"max_switch_wait", changed("a job waits for its --switches as long as it requests, and 300 seconds by default")},
		{"requeue_delay", convertRequeueDelay},
		{"assoc_limit_stop", changed("a job at an association limit does not block jobs of lower priority")},
		{"allow_zero_lic", changed("a job that requests more licenses than exist is rejected")},
		{"ignore_constraint_validation ignore_prefer_validation", changed("a job that requests an unknown feature is rejected; list the feature on a node in cluster.toml")},
		{"extra_constraints", changed("--extra is only recorded and does not select nodes; use features and --constraint")},
		{"pack_serial_at_end bf_busy_nodes bf_topopt_*", changed("Muster selects nodes by its own rules; use the weight of nodes to steer jobs (docs/internals/scheduler.md)")},
		{"bf_job_part_count_reserve", convertReservationDepth},
		{"bf_min_age_reserve bf_min_prio_reserve", changed("jobs get a backfill reservation regardless of age and priority; use the QOS flag NoReserve or MinPrioThreshold")},
		{"preempt_youngest_first preempt_strict_order preempt_reorder_count", changed(reasonVictims)},
		{"salloc_wait_nodes sbatch_wait_nodes", unneeded("a job starts only after all its nodes have booted")},
		{"requeue_on_resume_failure", unneeded("a job whose node fails to power up always starts on other nodes")},
		{"delay_boot", changed("nodes are never rebooted to change their features")},
		{"spec_cores_first", changed("the choice of specialized cores is not configurable")},
		{"time_min_as_soft_limit", changed("a job ends at the time limit that it got when it started")},
		{"whole_hetjob whole_pack", changed("name the whole heterogeneous job, not a component, to cancel, hold or release all of it")},
		{"no_backup_scheduling", changed("any voting controller can become the leader and schedule jobs")},
		{"Ignore_NUMA", unneeded("sockets are taken from cluster.toml")},
		{"enable_hetjob_steps", unneeded(reasonBuiltIn)},
		{"bf_* sched_* defer defer_batch batch_sched_delay default_queue_depth partition_job_depth max_sched_time max_rpc_* " +
			"build_queue_timeout correspond_after_task_cnt step_retry_* reduce_completing_frag max_depend_depth max_submit_line_size " +
			"bb_array_stage_cnt assoc_limit_continue disable_user_top no_env_cache max_job_bf interval yield_rpc_cnt",
			unneeded("Muster's scheduler needs no tuning: it runs whenever the state changes, and backfills the whole queue")},
	}
}

func convertReservationDepth(m *migration, p slurmconf.Param) {
	importCount(m, p, "policy", "reservation_depth")
}

func convertRequeueDelay(m *migration, p slurmconf.Param) {
	importCount(m, p, "policy", "requeue_delay")
}

// convertCredentialLifetime converts cred_expire, which is Slurm's default for requeue_delay.
func convertCredentialLifetime(m *migration, p slurmconf.Param) {
	if !strings.Contains(strings.ToLower(m.slurm.Get("SchedulerParameters").Value), "requeue_delay=") {
		convertRequeueDelay(m, p)
	}
}

// importCount sets a key to the number in a list item of the form NAME=NUMBER.
func importCount(m *migration, p slurmconf.Param, table, key string) {
	n, err := strconv.ParseUint(itemValue(p), 10, 32)
	if err != nil {
		m.noteLost(p, "not imported: invalid number")
		return
	}
	m.trySet(p, table, key, strconv.FormatUint(n, 10))
}

// convertMaxScriptSize converts max_script_size from bytes to MB, rounding up.
func convertMaxScriptSize(m *migration, p slurmconf.Param) {
	const mb = 1 << 20
	n, err := strconv.ParseUint(itemValue(p), 10, 32)
	if err != nil {
		m.noteLost(p, "not imported: invalid number")
		return
	}
	if m.trySet(p, "limits", "max_script", strconv.FormatUint((n+mb-1)/mb, 10)) && n%mb != 0 {
		m.noteLost(p, "rounded up to whole megabytes as max_script in [limits]")
	}
}

func dependencyRules() []rule {
	return []rule{
		{"kill_invalid_depend", setting("policy", "kill_invalid_depend", "true")},
		{"max_depend_depth", unneeded(reasonTuning)},
		{"disable_remote_singleton", unneeded("applies only to federations")},
	}
}

func slurmctldRules() []rule {
	return []rule{
		{"enable_expedited_requeue", setting("policy", "expedited_requeue", "true")},
		{"preempt_send_user_signal", setting("policy", "send_user_signal", "true")},
		{"idle_on_node_suspend", skip},   // importPower
		{"reboot_from_controller", skip}, // importPrograms
		{"enable_configless reconfig_on_restart", unneeded("nodes always get their configuration from the controllers, but not programs such as prologs")},
		{"cloud_dns cloud_reg_addrs", unneeded("nodes report their addresses when they register")},
		{"max_powered_nodes", notEnforced("the number of nodes that are powered up is not limited; set GrpTRES=node with sacctmgr, or define fewer nodes")},
		{"node_reg_mem_percent", changed("a node needs 98% of its configured memory, and a cloud node 90%; lower its memory, or set config_overrides in [policy]")},
		{"allow_user_triggers", changed("there are no triggers; use muster events or [notify] (docs/admin/monitoring.md)")},
		{"user_resv_delete", changed("users can delete only reservations with the flag USER_DELETE")},
		{"rl_*", unneeded("the requests that a user has in flight are always limited (docs/reference/limits.md)")},
		{"conmgr_* enable_stepmgr enable_async_reply enable_job_state_cache enable_rpc_queue disable_triggers max_dbd_msg_action " +
			"health_check_report no_quick_restart power_save_interval power_save_min_interval validate_nodeaddr_threads", unneeded(reasonTuning)},
	}
}

func switchRules() []rule {
	return []rule{
		{"imex_channel_count", func(m *migration, p slurmconf.Param) { importCount(m, p, "gres", "imex_channel_count") }},
		{"imex_dev_major", changed("nodes read the major number of the IMEX channels from /proc/devices")},
		{"*", changed("there is no Slingshot plugin; set up VNIs in a prolog")},
	}
}

func slurmdRules() []rule {
	return []rule{
		{"config_overrides config_override", setting("policy", "config_overrides", "true")},
		{"l3cache_as_socket numa_node_as_socket allow_ecores", changed("nodes detect their CPUs without this setting; check the binding of tasks with srun --cpu-bind=verbose")},
		{"shutdown_on_reboot contain_spank conmgr_*", unneeded(reasonTuning)},
	}
}

func launchRules() []rule {
	return []rule{
		{"use_interactive_step", setting("programs", "use_interactive_step", "true")},
		{"enable_nss_slurm", changed(reasonNameService)},
		{"batch_step_set_cpu_freq interactive_step_set_cpu_freq", changed(reasonFrequencies)},
		{"test_exec", changed("srun does not check the program before it launches the tasks")},
		{"srun_exclusive_allocation", changed("srun --exclusive has Slurm's default meaning, which implies --exact")},
		{"mpir_use_nodeaddr", changed("there is no MPIR interface for parallel debuggers")},
		{"mem_sort cray_net_exclusive lustre_no_flush", unneeded("applies only to Cray XC and Xeon Phi systems")},
		{"disable_send_gids send_gids slurmstepd_memlock slurmstepd_memlock_all ulimit_pam_adopt", unneeded(reasonTuning)},
	}
}

func prologFlagRules() []rule {
	return []rule{
		{"Alloc X11", unneeded(reasonBuiltIn)},
		{"DeferBatch", changed("the batch script starts when the prolog of its own node has finished; each step waits for the prologs of its nodes")},
		{"Contain", noting(Carried, "every job has a cgroup on each of its nodes; if you use pam_slurm_adopt, replace it with muster adopt (docs/admin/ssh.md)")},
		{"NoHold", unneeded("each step waits for the prologs of its nodes")},
		{"Serial", changed("the prologs and epilogs of different jobs can run at the same time on a node; take a lock in them with flock(1)")},
		{"RunInJob", changed("prologs and epilogs run outside the job's cgroup and see all devices")},
		{"ForceRequeueOnFail", changed("a job with --no-requeue fails if its prolog fails")},
	}
}

func taskPluginRules() []rule {
	return []rule{
		{"OOMKillStep", setting("policy", "oom_kill_step", "true")},
		{"None Cores Sockets Threads Verbose Autobind", noting(Changed, "there is no cluster-wide default for binding; set SLURM_CPU_BIND in the users' environment")},
		{"SlurmdOffSpec SlurmdSpecOverride", changed("noded is not confined to certain cores; set CPUAffinity in its systemd unit")},
		{"Sched Cpusets", unneeded("selects how old versions of Slurm bind tasks")},
	}
}

func selectRules() []rule {
	return []rule{
		{"CR_Core CR_Core_Memory CR_Memory CR_LLN", skip},
		{"CR_CPU CR_CPU_Memory", setting("policy", "allocate_cores", "false")},
		{"CR_Socket CR_Socket_Memory", changed("jobs are allocated cores, so several jobs can share a socket")},
		{"CR_ONE_TASK_PER_CORE", setting("policy", "one_task_per_core", "true")},
		{"CR_CORE_DEFAULT_DIST_BLOCK", changed("tasks are distributed over sockets cyclically by default; use --distribution=block:block")},
		{"CR_Pack_Nodes", changed("the tasks of a step are spread evenly over its nodes by default; use --distribution=*,pack")},
		{"CR_NO_DIST_TOPO_BLOCK", changed("task ranks always follow the topology")},
		{"LL_SHARED_GRES", changed("the choice of the GPU for a job's shards is not configurable")},
		{"MULTIPLE_SHARING_GRES_PJ", changed("a job's shards on a node all come from the same GPU")},
		{"ONE_TASK_PER_SHARING_GRES", changed("several tasks can use the shards of the same GPU")},
		{"ENFORCE_BINDING_GRES", changed("jobs must request --gres-flags=enforce-binding themselves")},
	}
}

func preemptRules() []rule {
	return []rule{
		{"send_user_signal", setting("policy", "send_user_signal", "true")},
		{"reclaim_licenses", changed("jobs are never preempted for their licenses")},
		{"min_exempt_priority", changed("a high priority does not exempt a job from preemption; use a QOS that is not preemptible")},
		{"youngest_first strict_order reorder_count", changed(reasonVictims)},
		{"suspend_grace_time", fixedAt("2", "the time between SIGTSTP and SIGSTOP is not configurable")},
	}
}

func priorityFlagRules() []rule {
	return []rule{
		{"FAIR_TREE", skip},
		{"NO_FAIR_TREE", setting("priority", "fair_share_rule", `"classic"`)},
		{"DEPTH_OBLIVIOUS", func(m *migration, p slurmconf.Param) {
			m.section("priority").setString("fair_share_rule", "classic")
			m.noteLost(p, "imported as the classic algorithm, in which the depth of an account affects its fair share")
		}},
		{"MAX_TRES_GRES", setting("priority", "billing", `"MAX_TRES_GRES"`)},
		{"MAX_TRES", func(m *migration, _ slurmconf.Param) {
			if m.section("priority").getString("billing") == "" {
				m.section("priority").setString("billing", "MAX_TRES")
			}
		}},
		{"NO_NORMAL_*", changed("every factor is normalized to the range from 0 to 1; multiply its weight in [priority] by its highest value")},
		{"SMALL_RELATIVE_TO_TIME", changed("the size factor ignores the time limit; order = \"balanced\" in [policy] favors short jobs")},
		{"ACCRUE_ALWAYS", changed("a job does not accrue age while it is held or waits for a dependency or its begin time")},
		{"INCR_ONLY", changed("the priority of a pending job can decrease")},
		{"CALCULATE_RUNNING", changed("the priority of a running job is not recalculated")},
	}
}

func gatherRules() []rule {
	return []rule{
		{"OverMemoryKill NoOverMemoryKill", skip}, // importMemoryLimit
		{"UsePss NoShared NoShare no_file_cache", changed("the way memory is measured is not configurable, so MaxRSS can differ")},
		{"DisableGPUAcct", changed("GPU usage is recorded; to prevent that, set gpu_monitor = \"none\" on the nodes, which also disables their GPU health checks")},
	}
}

func accountingTRESRules() []rule {
	return []rule{
		{"gres/gpuutil gres/gpumem", unneeded("recorded for every monitored GPU that a job has to itself, but not for shards (docs/user/gpus.md)")},
		{"cpu mem energy node billing fs/disk vmem pages gres/* license/*", unneeded("accounting records these and every other GRES, GRES type and license")},
		{"*", changed("accounting does not record this TRES")},
	}
}

func communicationRules() []rule {
	return []rule{
		{"disable_http", noting(Carried, "imported as http_port = 0 for the controllers, which also disables the web interface and the REST API")},
		{"NoInAddrAny NoCtldInAddrAny DisableIPv4", changed("daemons listen on all addresses; set bind in [[controller]] and [[node]]")},
		{"EnableIPv6", unneeded(reasonBuiltIn)},
		{"block_null_hash block_zero_hash NoAddrCache CheckGhalQuiesce keepalive* getnameinfo_cache_timeout host_unreach_retry_count", unneeded(reasonTuning)},
	}
}

func metricsRules() []rule {
	return []rule{{"ignore_private_data", func(m *migration, p slurmconf.Param) {
		if m.slurm.Get("MetricsAuthUsers").IsSet() {
			m.noteUnneeded(p, "Slurm ignores it because MetricsAuthUsers is set")
			return
		}
		m.section("web").setBool("http_ignore_private_data", true)
		m.noteLost(p, "applies only to trusted clients; add your Prometheus host to http_trusted_networks in [web]")
	}}}
}

func mpiRules() []rule {
	return []rule{
		{"ports", func(m *migration, p slurmconf.Param) { m.trySet(p, "programs", "ports", stringLiteral(itemValue(p))) }},
		{"disable_slurm_hydra_bootstrap", changed("jobs get HYDRA_BOOTSTRAP and the related variables")},
	}
}
