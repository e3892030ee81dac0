/** Probes and lifecycle hooks. */
import type { HookAction, Hooks, Probe, ProbeAction, Probes } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import type { ContainerPort } from '../objects.ts';
import { readSeconds } from '../quantities.ts';
import { expand, plainText } from './text.ts';
import type { Variables } from './variables.ts';
import { compact } from '../../../../base/compact.ts';

type SharedAction = Exclude<ProbeAction, { readonly kind: 'grpc' }>;

const OWN_HOSTS = ['', 'localhost', '127.0.0.1', '0.0.0.0', '::1'];

/** @param ports those that names refer to, the container's own first. */
export function readProbes(
  container: Field,
  ports: readonly ContainerPort[],
  variables: Variables,
): Probes | undefined {
  const read = (key: string): Probe | undefined => {
    const field = container.get(key);
    return field === undefined ? undefined : readProbe(field, ports, variables);
  };
  const probes = compact({
    startup: read('startupProbe'),
    readiness: read('readinessProbe'),
    liveness: read('livenessProbe'),
  });
  return Object.keys(probes).length === 0 ? undefined : probes;
}

function readProbe(probe: Field, ports: readonly ContainerPort[], variables: Variables): Probe | undefined {
  // The kubelet expands a probe's command with the variables whose values are written out.
  const known = (name: string): string[] | undefined => {
    const value = plainText(variables.copyOf(name) ?? [{ variable: name }]);
    return value === undefined ? undefined : [value];
  };
  const grpc = probe.get('grpc');
  const action: ProbeAction | undefined =
    grpc === undefined
      ? readAction(probe, ports, (word) => plainText(expand(word, known)) ?? '')
      : {
          kind: 'grpc',
          port: grpc.required('port').integer(1, 65_535),
          ...compact({ service: grpc.get('service')?.text() || undefined }),
        };
  if (action === undefined) return undefined;
  // 0 stands for the default, which is the same here.
  const settings = compact({
    initialDelayMs: readSeconds(probe.get('initialDelaySeconds')) || undefined,
    intervalMs: readSeconds(probe.get('periodSeconds')) || undefined,
    timeoutMs: readSeconds(probe.get('timeoutSeconds')) || undefined,
    stopGraceMs: readSeconds(probe.get('terminationGracePeriodSeconds')) || undefined,
    failureThreshold: probe.get('failureThreshold')?.integer() || undefined,
    successThreshold: probe.get('successThreshold')?.integer() || undefined,
  });
  return { action, ...settings };
}

export function readHooks(lifecycle: Field | undefined, ports: readonly ContainerPort[]): Hooks | undefined {
  const read = (key: string): HookAction | undefined => {
    const hook = lifecycle?.get(key);
    if (hook === undefined) return undefined;
    const sleep = hook.get('sleep');
    if (sleep === undefined) return readAction(hook, ports, (word) => word.text());
    const durationMs = readSeconds(sleep.get('seconds')) ?? 0;
    return durationMs === 0 ? undefined : { kind: 'sleep', durationMs };
  };
  const hooks = compact({ postStart: read('postStart'), preStop: read('preStop') });
  return Object.keys(hooks).length === 0 ? undefined : hooks;
}

/** Undefined if the action cannot be taken, which is reported. */
function readAction(
  owner: Field,
  ports: readonly ContainerPort[],
  readWord: (word: Field) => string,
): SharedAction | undefined {
  const exec = owner.get('exec');
  if (exec !== undefined) return { kind: 'exec', command: exec.required('command').allItems().map(readWord) };
  const http = owner.get('httpGet');
  const target = http ?? owner.get('tcpSocket');
  if (target === undefined) {
    owner.ignore('it has no action; add exec, httpGet or tcpSocket');
    return undefined;
  }
  const stated = target.required('port');
  const name = stated.text();
  const port = /^\d+$/.test(name) ? stated.integer(1, 65_535) : ports.find((one) => one.name === name)?.port;
  const host = target.get('host')?.text() ?? '';
  if (port === undefined || !OWN_HOSTS.includes(host)) {
    owner.ignore(
      port === undefined
        ? `the pod has no port named "${name}"`
        : `swarmd calls the task itself, not ${host}`,
    );
    return undefined;
  }
  return http === undefined ? { kind: 'tcp', port } : readRequest(http, port);
}

function readRequest(http: Field, port: number): SharedAction {
  const headers = new Map<string, string>();
  for (const header of http.list('httpHeaders')) {
    const name = header.required('name').text();
    const value = header.get('value')?.text() ?? '';
    headers.set(name, headers.has(name) ? `${headers.get(name)}, ${value}` : value);
  }
  const options = compact({
    path: http.get('path')?.text().replace(/^\/?/, '/'),
    scheme: http.get('scheme')?.choiceIfSet(['HTTP', 'HTTPS']) === 'HTTPS' ? ('https' as const) : undefined,
    headers: headers.size === 0 ? undefined : Object.fromEntries(headers),
  });
  return { kind: 'http', port, ...options };
}
