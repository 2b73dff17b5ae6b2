package gpumon

// ResetServicesVariable is the environment variable in which a monitor's reset command gets the space-separated systemd
// units to stop during the reset.
const ResetServicesVariable = "MUSTER_RESET_SERVICES"

// ResetCleanupSeconds is the time between SIGTERM and SIGKILL for a reset command that has timed out.
const ResetCleanupSeconds = 60
