/**
 * A post-renderer for Helm: each container becomes busybox, which listens at the container's TCP ports. Volumes, users,
 * resources, variables, ConfigMaps, Secrets and all other objects stay.
 */
import { readFileSync } from 'node:fs';
import * as yaml from 'js-yaml';

interface Container extends Record<string, unknown> {
  ports?: { protocol?: string; containerPort: number }[];
  lifecycle?: Record<string, unknown>;
}

/** The spec of a pod, or of a workload with a template. */
interface Spec {
  jobTemplate?: { spec: Spec };
  template?: { spec: Spec };
  restartPolicy?: string;
  initContainers?: Container[];
  containers?: Container[];
}

const WAIT = "trap 'exit 0' TERM; while :; do /bin/busybox sleep 3600 & wait $!; done";
const SUCCEED = { exec: { command: ['/bin/busybox', 'true'] } };

function replace(container: Container, runsToEnd: boolean): void {
  const ports: number[] = (container.ports ?? [])
    .filter(({ protocol = 'TCP' }) => protocol === 'TCP')
    .map(({ containerPort }) => containerPort);
  const listeners = ports.map((port) => `/bin/busybox nc -ll -p ${port} -e /bin/busybox true & `);
  Object.assign(container, {
    image: process.env['STAND_IN_IMAGE'],
    imagePullPolicy: 'IfNotPresent',
    command: ['/bin/busybox', 'sh', '-c', runsToEnd ? ':' : listeners.join('') + WAIT],
    args: [],
  });
  const check = ports[0] === undefined ? SUCCEED : { tcpSocket: { port: ports[0] } };
  for (const key of ['startupProbe', 'livenessProbe', 'readinessProbe'])
    if (container[key])
      container[key] = { ...check, periodSeconds: 1, timeoutSeconds: 20, failureThreshold: 30 };
  const { lifecycle = {} } = container;
  for (const key of Object.keys(lifecycle)) lifecycle[key] = SUCCEED;
}

// For Kubernetes, a mode such as 0755 is octal.
const schema = yaml.CORE_SCHEMA.withTags(yaml.intYaml11Tag, yaml.mergeTag);
const documents = (
  yaml.loadAll(readFileSync(0, 'utf8'), { json: true, schema }) as { kind: string; spec?: Spec }[]
).filter(Boolean);
for (const { kind, spec } of documents) {
  const pod = kind === 'Pod' ? spec : (spec?.jobTemplate?.spec ?? spec)?.template?.spec;
  for (const one of pod?.initContainers ?? []) replace(one, one['restartPolicy'] !== 'Always');
  for (const one of pod?.containers ?? []) replace(one, (pod?.restartPolicy ?? 'Always') !== 'Always');
}
console.log(documents.map((one) => `---\n${JSON.stringify(one, null, 1)}`).join('\n'));
