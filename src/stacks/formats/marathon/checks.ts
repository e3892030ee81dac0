/** Translates health checks and readiness checks into probes. */
import type { ContainerSpec, Probe, ProbeAction, Probes } from '../../../model/spec.ts';
import { PROBE_INTERVAL_MIN_MS } from '../../../model/validation/probes.ts';
import type { Field } from '../field.ts';
import type { Port } from './ports.ts';
import { durationMs, filled, shellCommand } from './values.ts';
import { compact, omitEmptyList } from '../../../base/compact.ts';

const protocols = ['HTTP', 'HTTPS', 'TCP', 'COMMAND', 'MESOS_HTTP', 'MESOS_HTTPS', 'MESOS_TCP'] as const;

/** A starting task is checked at least this often, so that it does not wait a whole interval to become ready. */
const STARTUP_INTERVAL_MS = 2_000;
/** A failure threshold that is not reached in practice. */
const NEVER = 1_000_000;

function namedPort(field: Field, name: string, ports: readonly Port[]): number {
  const port = ports.find((one) => one.name === name);
  if (port === undefined) throw field.error(`no port is called '${name}'`);
  return port.target;
}

function checkedPort(check: Field, ports: readonly Port[]): number {
  const [fixed, index] = [check.get('port'), check.get('portIndex')];
  if (fixed !== undefined) return fixed.integer(1, 65_535);
  const at = index?.integer() ?? 0;
  const port = ports[at];
  if (port === undefined) throw (index ?? check).error(`the app has no port with the index ${at}`);
  return port.target;
}

function httpAction(owner: Field, port: number, isSecure: boolean): ProbeAction & { kind: 'http' } {
  const written = filled(owner, 'path')?.text() ?? '/';
  const path = written.startsWith('/') ? written : `/${written}`;
  return compact({ kind: 'http' as const, port, path, scheme: isSecure ? ('https' as const) : undefined });
}

function timing(check: Field, intervalSeconds: number, timeoutSeconds: number) {
  return {
    intervalMs: Math.max(PROBE_INTERVAL_MIN_MS, durationMs(check, 'intervalSeconds', intervalSeconds)),
    timeoutMs: durationMs(check, 'timeoutSeconds', timeoutSeconds) || timeoutSeconds * 1000,
  };
}

/** @param zeroNeverKills the meaning of `maxConsecutiveFailures: 0` in the checks that Marathon runs itself. */
function healthProbes(check: Field, action: ProbeAction, zeroNeverKills: boolean): Probes {
  const { intervalMs, timeoutMs } = timing(check, 60, 20);
  const failures = check.get('maxConsecutiveFailures')?.integer() ?? 3;
  const graceMs = durationMs(check, 'gracePeriodSeconds', 300);
  const delayMs = durationMs(check, 'delaySeconds', 0);
  const kills = failures > 0 || !zeroNeverKills;
  const failureThreshold = Math.max(1, failures);
  const startupIntervalMs = Math.min(intervalMs, STARTUP_INTERVAL_MS);
  const patienceMs = Math.max(0, graceMs - delayMs) + failureThreshold * intervalMs;
  const startup = compact({
    action,
    initialDelayMs: delayMs === 0 ? undefined : delayMs,
    intervalMs: startupIntervalMs,
    timeoutMs,
    failureThreshold: kills ? Math.min(NEVER, Math.ceil(patienceMs / startupIntervalMs)) : NEVER,
  });
  const probe = { action, intervalMs, timeoutMs, failureThreshold };
  // A task is ready from its first success until it is killed, so only one that is never killed needs a readiness probe.
  return kills ? { startup, liveness: probe } : { startup, readiness: probe };
}

function readHealthCheck(check: Field, ports: readonly Port[]): Probes {
  const protocol = check.get('protocol')?.choice(protocols) ?? 'HTTP';
  for (const key of ['ignoreHttp1xx', 'path', 'port', 'portIndex', 'command']) check.get(key)?.accept();
  const family = check.get('ipProtocol');
  if (family?.text() === 'IPv6') family.ignore('the task is checked over IPv4');
  const isOwn = !protocol.startsWith('MESOS_') && protocol !== 'COMMAND';
  if (protocol === 'COMMAND') {
    const command = shellCommand(check.required('command').required('value').text());
    return healthProbes(check, { kind: 'exec', command }, isOwn);
  }
  const port = checkedPort(check, ports);
  const action: ProbeAction = protocol.endsWith('TCP')
    ? { kind: 'tcp', port }
    : httpAction(check, port, protocol.endsWith('S'));
  return healthProbes(check, action, isOwn);
}

/** Marathon stops checking once a task is ready, so later failures must not count. */
function readReadinessCheck(check: Field, ports: readonly Port[]): Probe {
  for (const key of ['name', 'preserveLastResponse']) check.get(key)?.accept();
  const name = check.get('portName');
  const port = namedPort(name ?? check, name?.text() ?? 'http-api', ports);
  const action = httpAction(check, port, check.get('protocol')?.choice(['HTTP', 'HTTPS']) === 'HTTPS');
  const listed = check.get('httpStatusCodesForReady');
  const codes = [...new Set(listed?.items().map((code) => code.integer(100, 599)))].sort((a, b) => a - b);
  const [statusMin = 200, statusMax = 200] = [codes[0], codes.at(-1)];
  if (codes.length > 0 && codes.length <= statusMax - statusMin)
    listed?.warn(`a probe takes one range, so every status from ${statusMin} to ${statusMax} means ready`);
  return { action: { ...action, statusMin, statusMax }, ...timing(check, 30, 10), failureThreshold: NEVER };
}

/** Each check has its own grace period and count of failures, so each needs a set of probes. */
export function readAppChecks(
  app: Field,
  ports: readonly Port[],
): Pick<ContainerSpec, 'probes' | 'moreProbes'> {
  reportPlainCheck(app);
  const [health, ...moreHealth] = app.list('healthChecks').map((one) => readHealthCheck(one, ports));
  const [ready, ...moreReady] = app
    .list('readinessChecks')
    .map((one) => ({ readiness: readReadinessCheck(one, ports) }));
  if (health === undefined && ready === undefined) return {};
  const displaced = ready && health?.readiness ? [{ readiness: health.readiness }] : [];
  const moreProbes = omitEmptyList([...displaced, ...moreHealth, ...moreReady]);
  return { probes: { ...health, ...ready }, ...(moreProbes && { moreProbes }) };
}

export function readContainerCheck(container: Field, ports: readonly Port[]): Probes | undefined {
  reportPlainCheck(container);
  const check = container.get('healthCheck');
  return check && healthProbes(check, podAction(check, ports), false);
}

function podAction(check: Field, ports: readonly Port[]): ProbeAction {
  const [http, tcp, exec] = [check.get('http'), check.get('tcp'), check.get('exec', 'command')];
  if (exec !== undefined) {
    const shell = exec.get('shell');
    return { kind: 'exec', command: shell ? shellCommand(shell.text()) : exec.required('argv').texts() };
  }
  const endpoint = (http ?? tcp)?.required('endpoint');
  if (endpoint === undefined) throw check.error('needs one of http, tcp and exec');
  const port = namedPort(endpoint, endpoint.text(), ports);
  if (http === undefined) return { kind: 'tcp', port };
  return httpAction(http, port, http.get('scheme')?.text().toUpperCase() === 'HTTPS');
}

function reportPlainCheck(owner: Field): void {
  owner.get('check')?.notApplicable("its result only appears in Marathon's API");
}
