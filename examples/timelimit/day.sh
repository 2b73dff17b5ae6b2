#!/bin/bash
#SBATCH --job-name=day
#SBATCH --time=1
#SBATCH --signal=B:USR1@30
#SBATCH --output=day.txt

save() { echo "saved after $SECONDS s" > saved.txt; }
trap save USR1

# The shell runs a trap only after the foreground command returns. Run the work in
# the background and use wait, which returns as soon as a signal arrives.
sleep 86400 &
while kill -0 $! 2>/dev/null; do wait $!; done
echo "a day has passed"
