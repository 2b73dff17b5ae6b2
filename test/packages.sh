#!/bin/sh
# Installs the packages that the tests need and this host lacks. make test-full runs it
# before building. If it cannot install them, it lists them, and the tests that need them
# are skipped.

# PyTorch comes from conda-forge. test/framework/cluster looks for it in the same directory.
pytorch=${MUSTER_PYTORCH:-${XDG_CACHE_HOME:-$HOME/.cache}/muster/pytorch}
if ! "$pytorch/bin/python" -c 'import torch, lightning, transformers, accelerate' 2>/dev/null; then
	if [ -n "${MUSTER_PYTORCH:-}" ] || ! command -v micromamba >/dev/null; then
		echo "no PyTorch in $pytorch (installing needs micromamba and no MUSTER_PYTORCH); tests that need it are skipped"
	else
		echo "installing PyTorch in $pytorch"
		micromamba create --yes --quiet --prefix "$pytorch" --override-channels --channel conda-forge \
			pytorch-cpu lightning transformers accelerate ||
			echo "could not install PyTorch; tests that need it are skipped"
	fi
fi

# So does Ray. test/e2e/training looks for it in the same directory.
ray=${MUSTER_RAY:-${XDG_CACHE_HOME:-$HOME/.cache}/muster/ray}
if [ -z "${MUSTER_RAY:-}" ] && [ ! -x "$ray/bin/ray" ]; then
	echo "installing Ray in $ray"
	micromamba create --yes --quiet --prefix "$ray" --override-channels --channel conda-forge ray-default ||
		echo "could not install Ray (installing needs micromamba); tests that need it are skipped"
fi

# So does Hydra, which is pure Python. test/e2e/training adds it to PyTorch's packages.
hydra=${MUSTER_HYDRA:-${XDG_CACHE_HOME:-$HOME/.cache}/muster/hydra}
if [ -z "${MUSTER_HYDRA:-}" ] && [ ! -x "$hydra/bin/python" ]; then
	echo "installing Hydra in $hydra"
	micromamba create --yes --quiet --prefix "$hydra" --override-channels --channel conda-forge hydra-core ||
		echo "could not install Hydra (installing needs micromamba); tests that need it are skipped"
fi

# So do the programs that start or accompany a trainer. test/e2e/training looks for them in the same directory.
launchers=${XDG_CACHE_HOME:-$HOME/.cache}/muster/launchers
if [ ! -x "$launchers/bin/pixi" ]; then
	echo "installing conda, micromamba, uv, pixi and TensorBoard in $launchers"
	micromamba create --yes --quiet --prefix "$launchers" --override-channels --channel conda-forge \
		conda micromamba uv pixi tensorboard 'setuptools<81' || # TensorBoard imports pkg_resources
		echo "could not install them (installing needs micromamba); tests that need them are skipped"
fi

# So does Apptainer, unless the host has it. test/framework/cluster looks for it in the same places.
apptainer=${XDG_CACHE_HOME:-$HOME/.cache}/muster/apptainer
[ "$(id -u)" != 0 ] || apptainer=/var/cache/muster-tests/apptainer # root's tests run it as an ordinary user
if [ -z "${MUSTER_APPTAINER:-}" ] && ! command -v apptainer >/dev/null && [ ! -x "$apptainer/bin/apptainer" ]; then
	echo "installing Apptainer in $apptainer"
	micromamba create --yes --quiet --prefix "$apptainer" --override-channels --channel conda-forge apptainer ||
		echo "could not install Apptainer (installing needs micromamba); tests that need it are skipped"
fi

# So do rclone and an S3 server. test/e2e/staging looks for them in the same directory.
s3=${MUSTER_S3:-${XDG_CACHE_HOME:-$HOME/.cache}/muster/s3}
if [ ! -x "$s3/bin/weed" ]; then
	echo "installing rclone and SeaweedFS in $s3"
	micromamba create --yes --quiet --prefix "$s3" --override-channels --channel conda-forge rclone seaweedfs ||
		echo "could not install rclone and SeaweedFS (installing needs micromamba); tests that need them are skipped"
fi

# So do the programs of conf/templates and examples/serving. test/e2e/services looks for them in the same directory.
serving=${XDG_CACHE_HOME:-$HOME/.cache}/muster/serving
[ "$(id -u)" != 0 ] || serving=/var/cache/muster-tests/serving # root's tests run them as an ordinary user
if [ ! -x "$serving/bin/code-server" ]; then
	echo "installing llama.cpp, JupyterLab, TensorBoard and code-server in $serving"
	micromamba create --yes --quiet --prefix "$serving" --override-channels --channel conda-forge \
		'llama.cpp=*=cpu*' gguf openai jupyterlab tensorboard code-server 'setuptools<81' || # TensorBoard imports pkg_resources
		echo "could not install them (installing needs micromamba); tests that need them are skipped"
fi

# Gradio is installed beside them, because it restricts the versions of many libraries.
gradio=${serving%/*}/gradio
if [ ! -x "$gradio/bin/gradio" ]; then
	echo "installing Gradio in $gradio"
	micromamba create --yes --quiet --prefix "$gradio" --override-channels --channel conda-forge gradio pytz || # Gradio omits this dependency
		echo "could not install Gradio (installing needs micromamba); tests that need it are skipped"
fi

# test/install/container mounts this directory in containers.
submitit=/var/cache/muster-tests/submitit
if [ "$(id -u)" = 0 ] && [ ! -x "$submitit/bin/python" ]; then
	echo "installing submitit in $submitit"
	micromamba create --yes --quiet --prefix "$submitit" --override-channels --channel conda-forge submitit ||
		echo "could not install submitit (installing needs micromamba); tests that need it are skipped"
fi

# So do Kubernetes and Helm. test/framework/kubernetes looks for them in the same directory.
kubernetes=${XDG_CACHE_HOME:-$HOME/.cache}/muster/kubernetes
if [ ! -x "$kubernetes/bin/helm" ]; then
	echo "installing Kubernetes, Helm, etcd and CoreDNS in $kubernetes"
	micromamba create --yes --quiet --prefix "$kubernetes" --override-channels --channel conda-forge \
		kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 kubernetes-helm=4 etcd coredns ||
		echo "could not install them (installing needs micromamba); tests that need them are skipped"
fi

# The mail programs are only unpacked: installing them would start a mail server, and give the clusters of all tests a
# /bin/mail that sends. ctld/leader/mail looks for them in the same directory.
mail=${XDG_CACHE_HOME:-$HOME/.cache}/muster/mail
if [ ! -x "$mail/usr/bin/s-nail" ]; then
	echo "unpacking s-nail, bsd-mailx and Mailutils in $mail"
	[ "$(id -u)" != 0 ] || apt-get update -qq
	(mkdir -p "$mail" && cd "$mail" && apt-get download -qq bsd-mailx mailutils s-nail &&
		for archive in *.deb; do dpkg -x "$archive" . && rm "$archive" || exit; done) ||
		echo "could not unpack them (that needs apt-get); tests that need them are skipped"
fi
mail_libraries=$(apt-cache depends --important bsd-mailx mailutils s-nail 2>/dev/null | sed -n 's/^ *Depends: \(lib[^:]*\)$/\1/p' | sort -u)

missing=
for package in $mail_libraries gcc libpmi2-0-dev mpich libmpich-dev openmpi-bin libopenmpi-dev libpmix-dev pkg-config keyutils strace make time nodejs \
	chromium libnss-extrausers qemu-system-x86 qemu-system-arm cpio iproute2 nftables e2fsprogs procps python3 python3-tqdm tzdata xvfb xauth x11-utils \
	lua5.1 lua5.2 lua5.3 lua5.4 fio iperf3 jq sqlite3 runc squashfs-tools fuse3 openssh-server rclone rsync tmux prometheus prometheus-alertmanager \
	systemd-container mmdebstrap podman containernetworking-plugins iptables busybox-static openssl lintian rpm man-db gcc-aarch64-linux-gnu libc6-dev-arm64-cross; do
	dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing="$missing $package"
done
# test/compat/migration starts Slurm's daemons itself, test/e2e/containers a registry, and test/install/kubernetes containerd,
# so installing them must not.
daemons=
for package in slurmctld slurmd slurmdbd slurm-client munge mariadb-server docker-registry containerd; do
	dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || daemons="$daemons $package"
done
if [ -n "$daemons" ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
	echo "installing$daemons without starting their services"
	services=$(echo "$daemons" | sed 's/ slurm-client//; s/mariadb-server/mariadb/')
	systemctl mask $services 2>/dev/null
	apt-get update -qq
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --no-remove $daemons ||
		echo "could not install:$daemons; tests that need them are skipped"
	systemctl unmask $services 2>/dev/null
	systemctl disable $services 2>/dev/null
fi
[ -n "$missing" ] || exit 0
if [ "$(id -u)" != 0 ] || ! command -v apt-get >/dev/null; then
	echo "missing packages (installing needs root and apt-get):$missing; tests that need them are skipped"
	exit 0
fi
echo "installing test dependencies on this host:$missing"
apt-get update -qq
DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends --no-remove $missing ||
	echo "could not install:$missing; tests that need them are skipped"
