#!/usr/bin/env python
#SBATCH --mem=1000
import os

import gradio

app = gradio.Interface(lambda: "job " + os.environ["SLURM_JOB_ID"], None, "text", api_name="predict", analytics_enabled=False)
app.launch(server_port=int(os.environ["MUSTER_PORT"]))
