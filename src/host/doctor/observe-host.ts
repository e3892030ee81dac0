/**
 * Collects the facts of this host, in the daemon or in the CLI.
 *
 * - The host's network, firewall rules and files are not changed.
 * - It finishes within {@link OBSERVE_TIMEOUT_MS}.
 * - A failed observation is recorded with its reason instead of being thrown.
 */
import { X509Certificate } from 'node:crypto';
import { constants, existsSync } from 'node:fs';
import { access, readdir, readFile, statfs } from 'node:fs/promises';
import { get } from 'node:http';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { errorMessage, systemErrorCode } from '../../base/errors.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import { CONSENSUS_PORT, type NodeExamination } from '../../model/doctor.ts';
import { SYSTEM_ENVIRONMENT, systemCommands } from '../../network/kernel/commands.ts';
import { record, text } from '../../network/plan/json.ts';
import { signingRootOf } from '../../pki/node-certificate.ts';
import { defaultPort } from '../../rpc/address.ts';
import { loadLibc } from '../../system/libc.ts';
import { usableMemoryBytes } from '../../system/host-memory.ts';
import { openFilesMax } from '../../system/open-files.ts';
import type { CertificateFacts, DiskFacts, EngineFacts, HostFacts } from './core/host-facts.ts';
import { suspectFirewalls } from './core/check-firewall.ts';
import { checkHost, TOOL_PACKAGES } from './core/check-host.ts';
import { observeFirewall, observeKernel } from './observe-kernel.ts';

/** Timeout for the engine, the commands and the disks. */
export const OBSERVE_TIMEOUT_MS = 8_000;

const CGROUP_ROOT = '/sys/fs/cgroup';
/** Size of `struct timex`, and the result of adjtimex(2) for a clock that is not synchronized. */
const TIMEX_BYTES = 208;
const TIME_ERROR = 5;

/** The configuration of a host's daemon, whether it runs or not. */
export interface HostSettings extends Partial<Pick<HostFacts, 'member' | 'clusterPort' | 'consensusPort'>> {
  readonly dataDir: string;
  readonly engineHost: string | null;
  /** Path of the certificate of the API over TCP, where the user provides one. */
  readonly apiCertificate?: string | undefined;
  /** The directory of the dashboard's own certificate. */
  readonly dashboardCertificates?: string | undefined;
}

/** Runs the host checks. The result has no probes of other nodes. */
export async function examineHost(settings: HostSettings, cancel: AbortSignal): Promise<NodeExamination> {
  const facts = await observeHost(
    settings,
    AbortSignal.any([cancel, AbortSignal.timeout(OBSERVE_TIMEOUT_MS)]),
  );
  return {
    hostname: hostname(),
    checks: checkHost(facts),
    firewalls: suspectFirewalls(facts),
    device: facts.member?.device ?? '',
    connections: [],
    overlay: [],
  };
}

async function observeHost(settings: HostSettings, signal: AbortSignal): Promise<HostFacts> {
  const { member = null, clusterPort = defaultPort, consensusPort = CONSENSUS_PORT } = settings;
  const commands = systemCommands();
  const asRoot = <T>(what: string, observe: () => Promise<T>): Promise<Result<T>> =>
    process.getuid?.() === 0
      ? attempt(what, observe(), signal)
      : Promise.resolve(refuse(`only root can check ${what}`));
  const engine = observeEngine(settings.engineHost, signal);
  const [kernel, firewall, disks, cgroups, certificates] = await Promise.all([
    asRoot("the kernel's features", () => observeKernel(commands, signal)),
    asRoot('the firewall', () => observeFirewall(commands, signal, member?.isIpv6 === true ? 'ip6' : 'ip')),
    attempt('the disks', observeDisks(settings.dataDir, engine), signal),
    observeCgroups(),
    attempt('the certificates', observeCertificates(settings), signal),
  ]);
  const directories = SYSTEM_ENVIRONMENT.PATH.split(':');
  const isInstalled = (tool: string): boolean => directories.some((path) => existsSync(join(path, tool)));
  return {
    nowMs: Date.now(),
    member,
    clusterPort,
    consensusPort,
    engine: await engine,
    kernel,
    missingTools: Object.keys(TOOL_PACKAGES).filter((tool) => !isInstalled(tool)),
    cgroups,
    firewall,
    disks,
    limits: await observeLimits(member?.isIpv6 === true ? 'ipv6' : 'ipv4'),
    isClockSynchronized: observeClock(),
    certificates: certificates.ok
      ? certificates.value
      : refuse({ status: 'skipped', message: certificates.reason }),
  };
}

/** The result of `work`, or why there is none. It does not wait past `signal` for work that cannot be cancelled. */
function attempt<T>(what: string, work: Promise<T>, signal: AbortSignal): Promise<Result<T>> {
  return new Promise((resolve) => {
    const fail = (error: unknown): void => resolve(refuse(`cannot check ${what}: ${errorMessage(error)}`));
    signal.addEventListener('abort', () => fail('no response in time'), { once: true });
    work.then((value) => resolve(ok(value)), fail);
  });
}

async function observeEngine(host: string | null, signal: AbortSignal): Promise<EngineFacts> {
  if (host === null) return { kind: 'disabled' };
  const socketPath = /^unix:\/\/(.*)$/.exec(host)?.[1];
  try {
    const base = socketPath === undefined ? host.replace(/^tcp:/, 'http:') : 'http://localhost';
    const info = await new Promise((resolve, reject) => {
      const options = { socketPath, signal, agent: false };
      get(new URL('/info', base), options, (response) => resolve(json(response))).on('error', reject);
    });
    const version = text(record(info)['ServerVersion']);
    if (version === '') return { kind: 'failed', host, error: 'it reports no version' };
    // An engine on TCP may have its files on another machine.
    return {
      kind: 'running',
      host,
      version,
      rootDir: socketPath === undefined ? '' : text(record(info)['DockerRootDir']),
    };
  } catch (error) {
    const code = systemErrorCode(error);
    const kind = code === 'ENOENT' ? 'absent' : code === 'EACCES' ? 'denied' : 'failed';
    return { kind, host, error: signal.aborted ? 'no response in time' : errorMessage(error) };
  }
}

async function observeDisks(dataDir: string, engine: Promise<EngineFacts>): Promise<DiskFacts[]> {
  const own = await observeDisk(dataDir);
  // An engine that hangs must not use up the time of this check.
  const facts = await Promise.race([engine, setTimeout(OBSERVE_TIMEOUT_MS / 2, null, { ref: false })]);
  if (facts?.kind !== 'running' || facts.rootDir === '') return [own];
  // swarmd does not write there, and its service may see the directory read-only.
  return [own, { ...(await observeDisk(facts.rootDir)), isReadOnly: false }];
}

/** Uses the nearest ancestor if `path` does not exist yet or is inaccessible. */
async function observeDisk(path: string): Promise<DiskFacts> {
  let existing = path;
  while (!existsSync(existing) && existing !== dirname(existing)) existing = dirname(existing);
  const { bavail, bsize, files, ffree } = await statfs(existing);
  const denial = await access(existing, constants.W_OK).catch(systemErrorCode);
  return {
    path,
    freeBytes: bavail * bsize,
    freeInodes: files === 0 ? null : ffree,
    isReadOnly: denial === 'EROFS',
  };
}

async function observeCgroups(): Promise<HostFacts['cgroups']> {
  const unified = await readFile(join(CGROUP_ROOT, 'cgroup.controllers'), 'utf8').catch(() => null);
  if (unified !== null) return ok({ version: 2, controllers: unified.trim().split(' ') });
  const mounts = await readdir(CGROUP_ROOT).catch(() => []);
  if (mounts.length === 0) return refuse(`no cgroups are mounted at ${CGROUP_ROOT}`);
  return ok({ version: 1, controllers: mounts.flatMap((name) => name.split(',')) });
}

async function observeLimits(family: string): Promise<HostFacts['limits']> {
  const sysctl = (path: string): Promise<number> =>
    readFile(`/proc/sys/net/${path}`, 'utf8').then(Number, () => Infinity);
  return {
    listenBacklog: await sysctl('core/somaxconn'),
    neighbours: await sysctl(`${family}/neigh/default/gc_thresh3`),
    openFiles: openFilesMax(),
    memoryBytes: usableMemoryBytes(),
  };
}

function observeClock(): Result<boolean> {
  // With all modes zero the call only reads.
  const state = loadLibc()?.functions.adjtimex(Buffer.alloc(TIMEX_BYTES)) ?? -1;
  return state < 0 ? refuse("cannot read the state of the kernel's clock") : ok(state !== TIME_ERROR);
}

/** Rejects if reading the files is not permitted. */
async function observeCertificates({
  dataDir,
  apiCertificate,
  dashboardCertificates,
}: HostSettings): Promise<HostFacts['certificates']> {
  const lifetime = (kind: CertificateFacts['kind'], pem: string): CertificateFacts => {
    const { validFromDate, validToDate } = new X509Certificate(pem);
    return { kind, notBeforeMs: validFromDate.getTime(), notAfterMs: validToDate.getTime() };
  };
  const absence = await access(join(dataDir, 'identity.json')).catch(systemErrorCode);
  if (absence === 'ENOENT' || absence === 'ENOTDIR') return ok([]);
  let path = '';
  const read = (file: string): Promise<string> => {
    path = file;
    return readFile(file, 'utf8');
  };
  try {
    const nodePem = await read(join(dataDir, 'node.crt'));
    const found = [lifetime('node', nodePem)];
    const rootPem = signingRootOf(nodePem, await read(join(dataDir, 'ca.crt')));
    if (rootPem === null) throw new Error("it did not sign the node's certificate");
    found.push(lifetime('root', rootPem));
    if (apiCertificate !== undefined) found.push(lifetime('API', await read(apiCertificate)));
    if (dashboardCertificates !== undefined)
      found.push(lifetime('dashboard', await read(join(dashboardCertificates, 'cert.pem'))));
    return ok(found);
  } catch (error) {
    if (systemErrorCode(error) === 'EACCES') throw error;
    return refuse({ status: 'fault', message: `cannot use ${path}: ${errorMessage(error)}` });
  }
}
