/**
 * Time to read Kubernetes manifests or Marathon definitions, and to plan them on the leader of three managers. The peer
 * is the equivalent compose file. Each Kubernetes application is five objects: a Deployment, its Service, ConfigMap,
 * Secret and PodDisruptionBudget. Each Marathon object is an app.
 *
 * `npm run bench -- formats [--objects 500,5000] [--runs 5]`. Cleans up after itself.
 */
import { parseArgs } from 'node:util';
import { toDefinition } from '../../src/stacks/compose/definition.ts';
import type { StackPlan } from '../../src/stacks/compose/load-stack.ts';
import { YAML_TEXT_MAX } from '../../src/stacks/compose/yaml/tree.ts';
import { type Manifests, readManifests } from '../../src/stacks/formats/detect.ts';
import { convertToCompose, loadManifests } from '../../src/stacks/formats/load.ts';
import { load } from '../../test/support/fixtures/stack-files.ts';
import { startManagers } from '../lib/fleet.ts';
import { msText, printHeading, printTable, ratioText, type Spread, spreadOf } from '../lib/results.ts';

const { values } = parseArgs({
  options: { objects: { type: 'string', default: '500,5000' }, runs: { type: 'string', default: '5' } },
});
const stack = 'bench';

const application = (name: string): string => `---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ${name}
spec:
  replicas: 2
  selector:
    matchLabels: { app: ${name}, part-of: shop }
  template:
    metadata:
      labels: { app: ${name}, part-of: shop }
    spec:
      containers:
        - name: app
          image: app:1
          ports:
            - { name: http, containerPort: 8080 }
          env:
            - name: MODE
              value: production
            - name: PASSWORD
              valueFrom:
                secretKeyRef: { name: ${name}, key: password }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
          readinessProbe:
            httpGet: { path: /ready, port: http }
          volumeMounts:
            - { name: settings, mountPath: /etc/app }
      volumes:
        - name: settings
          configMap: { name: ${name} }
---
apiVersion: v1
kind: Service
metadata:
  name: ${name}
spec:
  selector: { app: ${name}, part-of: shop }
  ports:
    - { port: 80, targetPort: http }
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: ${name}
data:
  app.conf: setting = 1
---
apiVersion: v1
kind: Secret
metadata:
  name: ${name}
stringData:
  password: sesame
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ${name}
spec:
  minAvailable: 1
  selector:
    matchLabels: { app: ${name} }
`;

const app = (id: string): object => ({
  id,
  instances: 2,
  cpus: 0.1,
  mem: 128,
  env: { MODE: 'production' },
  container: { docker: { image: 'app:1' }, portMappings: [{ containerPort: 8080, hostPort: 0 }] },
  networks: [{ mode: 'container/bridge' }],
  healthChecks: [{ protocol: 'MESOS_HTTP', path: '/ready' }],
  constraints: [['hostname', 'UNIQUE']],
});

const names = (length: number): string[] => Array.from({ length }, (_, i) => `app-${i}`);
const formats: Readonly<Record<string, (objects: number) => string>> = {
  Kubernetes: (objects) =>
    names(objects / 5)
      .map(application)
      .join(''),
  Marathon: (objects) => JSON.stringify({ id: '/shop', apps: names(objects).map(app) }, null, 2),
};

const parse = (text: string): Manifests => readManifests([{ file: 'stdin', text }]) as Manifests;

printHeading('other formats: read and planned; medians (least..most)');
const { cluster, leader } = await startManagers();

/** The times to read, and to read and plan. One run before them warms up. */
async function measure(read: () => StackPlan): Promise<[read: Spread, both: Spread]> {
  const [reading, both]: [number[], number[]] = [[], []];
  for (let run = 0; run <= Number(values.runs); run++) {
    const startedMs = performance.now();
    const definition = toDefinition(read());
    reading.push(performance.now() - startedMs);
    await leader.call('stack.plan', { stack, definition, revision: null, prune: false }, 120_000);
    both.push(performance.now() - startedMs);
  }
  return [spreadOf(reading.slice(1)), spreadOf(both.slice(1))];
}

try {
  const rows = [['', 'objects', 'read', 'read and planned', 'ratio', 'the same from compose']];
  for (const [format, textOf] of Object.entries(formats)) {
    let smallest: Spread | undefined;
    for (const objects of values.objects.split(',').map(Number)) {
      const text = textOf(objects);
      const [read, both] = await measure(() => loadManifests(parse(text), stack));
      const compose = convertToCompose(parse(text), stack).text;
      // The largest stacks exceed the limits of one compose file.
      const peer = compose.length > YAML_TEXT_MAX / 2 ? null : await measure(() => load(compose, { stack }));
      smallest ??= both;
      rows.push([
        format,
        `${objects}`,
        msText(read),
        msText(both),
        ratioText(both, smallest),
        peer ? msText(peer[1]) : '',
      ]);
    }
  }
  printTable(rows);
} finally {
  cluster.remove();
}
