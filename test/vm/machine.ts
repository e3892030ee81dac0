/**
 * A Debian 13 host under QEMU, with its own kernel, systemd, cgroup v2, AppArmor and Docker Engine.
 * It has no network card. Its processor is emulated, so it needs no KVM and is useless for timing.
 */
import { existsSync, mkdirSync, mkdtempDisposableSync, renameSync, writeFileSync } from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { execChecked } from '../e2e/lib/processes.ts';
import { debianArchive } from '../programs/downloads.ts';

/** The programs that build and boot the machine, each with its Debian package. */
export const TOOLS: Readonly<Record<string, string>> = {
  mmdebstrap: 'mmdebstrap',
  mke2fs: 'e2fsprogs',
  'qemu-system-x86_64': 'qemu-system-x86',
};

const PACKAGES = {
  boot: ['linux-image-cloud-amd64', 'initramfs-tools', 'systemd-sysv', 'dbus'],
  server: ['apparmor', 'docker-cli', 'docker.io', 'ufw'],
  swarmd: ['iproute2', 'libatomic1', 'nftables'],
  scenario: ['busybox-static', 'curl', 'procps'],
};

/** The machine boots into this unit. It powers off if the script fails, so that no run waits in vain. */
const SCENARIO_UNIT = `[Unit]
Requires=multi-user.target
After=multi-user.target
RequiresMountsFor=/payload
AllowIsolate=yes
FailureAction=poweroff

[Service]
User=root
ExecStart=/bin/bash /payload/run
TTYPath=/dev/ttyS1
StandardOutput=tty
`;

const FILES: Readonly<Record<string, string>> = {
  'etc/fstab': 'LABEL=payload /payload ext4 noatime\n',
  // mmdebstrap copies these two from the machine that runs it.
  'etc/hostname': 'test-host\n',
  'etc/resolv.conf': 'nameserver 127.0.0.1\n',
  'etc/systemd/system/scenario.service': SCENARIO_UNIT,
  // On a busy machine, the emulated disks can take longer to appear than systemd waits by default.
  'etc/systemd/system.conf.d/slow.conf': '[Manager]\nDefaultDeviceTimeoutSec=10min\n',
};

const SLOW = { timeoutMs: 900_000 };

/** Writes the files of `source` to the sparse disk `LABEL.ext4`. An interrupted run leaves no such disk. */
async function writeDisk(machine: string, label: string, source: string): Promise<void> {
  const partial = join(machine, `${label}.partial`);
  writeFileSync(partial, '');
  await execChecked(['mke2fs', '-t', 'ext4', '-L', label, '-d', source, partial, '5G'], SLOW);
  renameSync(partial, join(machine, `${label}.ext4`));
}

/** Builds the machine in a directory, if no earlier run has. */
export async function buildMachine(machine: string): Promise<void> {
  if (existsSync(join(machine, 'system.ext4'))) return;
  console.log(`Building the host in ${machine}. This takes some minutes, once.`);
  const archive = await debianArchive('trixie', Object.values(PACKAGES).flat().join());
  mkdirSync(machine, { recursive: true });
  using root = mkdtempDisposableSync(join(machine, 'unpacked-'));
  await execChecked(['tar', '--extract', '--numeric-owner', '--file', archive, '-C', root.path], SLOW);
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(root.path, path)), { recursive: true });
    writeFileSync(join(root.path, path), text);
  }
  // QEMU loads the kernel itself, so the disk needs no boot loader.
  for (const name of ['vmlinuz', 'initrd.img']) await copyFile(join(root.path, name), join(machine, name));
  await writeDisk(machine, 'system', root.path);
}

/**
 * Returns the command that boots the machine; start it in the machine's directory. The machine has `payload`
 * at /payload, runs /payload/run as root at each boot, and prints that script's output. Writes to the disks
 * survive a reboot, and are discarded when the machine powers off.
 */
export async function prepareBoot(machine: string, payload: string): Promise<string[]> {
  await writeDisk(machine, 'payload', payload);
  return [
    ...['qemu-system-x86_64', '-nodefaults', '-nic', 'none', '-display', 'none', '-m', '3G'],
    // A processor with x86-64-v2 and without AVX, which is slow to emulate.
    ...['-machine', 'accel=tcg', '-cpu', 'Nehalem'],
    ...['-kernel', 'vmlinuz', '-initrd', 'initrd.img'],
    ...['-append', 'root=LABEL=system rw systemd.unit=scenario.service console=ttyS0 mitigations=off'],
    ...['system', 'payload'].flatMap((disk) => [
      '-drive',
      `if=virtio,format=raw,snapshot=on,file=${disk}.ext4`,
    ]),
    ...['-serial', 'file:console.log', '-serial', 'stdio'],
  ];
}
