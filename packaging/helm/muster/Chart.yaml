apiVersion: v2
name: muster
description: A Slurm-compatible cluster with replicated controllers, pools of nodes and SSH logins
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: ">=1.30.0-0"
keywords: [slurm, batch, hpc, gpu]
