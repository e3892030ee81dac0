/**
 * Pods of separate Kubernetes stacks on two hosts find each other, as far as grants and policies allow.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from '../lib/daemon.ts';
import { Engine } from '../lib/engine.ts';
import { type Host, makeTestBed } from '../lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../lib/images.ts';

/** Answers with the caller's address, and only at the pod's own. */
const SERVE = `mkdir -p /www/cgi-bin; printf '#!/bin/sh\\necho\\necho $REMOTE_ADDR' >/www/cgi-bin/who; chmod +x /www/cgi-bin/who
httpd -h /www -p $POD_IP:8080`;

function manifests(name: string, namespace: string, host: string, service: string): string {
  const metadata = `metadata: {name: ${name}, namespace: ${namespace}, labels: {app: ${name}}}`;
  return `
--- {apiVersion: v1, kind: Pod, ${metadata}, spec: {hostname: one, nodeSelector: {host: ${host}}, containers: [{name: main,
  image: "${BUSYBOX_IMAGE}", env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]}]}}
--- {apiVersion: v1, kind: Service, ${metadata}, spec: {selector: {app: ${name}}, ${service}}}
--- {apiVersion: v1, kind: Service, metadata: {name: ${name}-pods, namespace: ${namespace}}, spec: {selector: {app: ${name}}, clusterIP: None}}
`;
}

const POLICY = `--- {apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop}, spec: {podSelector: {matchLabels: {app: db}},
  ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: front}}, podSelector: {matchLabels: {app: web}}}]}]}}`;

test('pods reach the Services and pods of other stacks under their own addresses', async (t) => {
  const bed = await makeTestBed({ hosts: 2 });
  t.after(() => bed.remove());
  const start = async (host: Host) => {
    const engine = new Engine(host);
    await engine.start();
    await makeBusyboxImage(engine, SERVE);
    const flags = ['--advertise-addr', host.address, '--engine-host', `unix://${engine.socketPath}`];
    return { host, engine, flags, daemon: new Daemon(host, 'node') };
  };
  const [one, two] = await Promise.all([start(bed.hosts[0] as Host), start(bed.hosts[1] as Host)]);
  const manager = one.daemon;
  await manager.start('init', ...one.flags);
  const token = (await manager.run('join-token', '-q', 'worker')).trim();
  await two.daemon.start('join', ...two.flags, '--token', token, `${one.host.address}:2377`);
  for (const { id, spec } of await manager.call('node.list', {}))
    await manager.run('node', 'update', '--label-add', `host=${spec.role}`, id);

  const apply = (stack: string, text: string): Promise<string> => {
    const file = join(bed.directory, `${stack}.yaml`);
    writeFileSync(file, text);
    return manager.run('stack', 'deploy', '-d', '-c', file, '--resolve-image', 'never', stack);
  };
  const PORT = 'ports: [{port: 80, targetPort: 8080}]';
  const database = manifests('db', 'shop', 'worker', PORT);
  await apply('db', database);
  // A published port gives this pod a second interface.
  await apply(
    'web',
    manifests(
      'web',
      'front',
      'manager',
      'type: NodePort, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]',
    ),
  );
  await apply('job', manifests('job', 'shop', 'manager', PORT));
  const placed = async (name: string, { engine }: typeof one) => {
    const [task] = await manager.waitForRunning(`${name}_${name}`, 1, 90_000);
    const id = task?.status.container?.containerId ?? '';
    return {
      id: task?.id,
      address: task?.networks[0]?.address.split('/')[0],
      /** '' if the call fails. */
      seenAt: async (host: string): Promise<string> => {
        const argv = ['timeout', '2', 'wget', '-qO-', `http://${host}/cgi-bin/who`];
        const { code, output } = await engine.execInContainer(id, argv);
        return code === 0 ? output.trim() : '';
      },
    };
  };
  const all = () => Promise.all([placed('db', two), placed('web', one), placed('job', one)]);
  const [db, web, job] = await all();
  const reaches = (from: typeof db, host: string) =>
    waitFor(`${from.address} at ${host}`, async () => (await from.seenAt(host)) === from.address);
  const isRefused = (from: typeof db, host: string) =>
    waitFor(`no answer of ${host}`, async () => (await from.seenAt(host)) === '');

  await reaches(job, 'db');
  await reaches(job, 'one.db-pods:8080');
  await reaches(web, 'db.shop.svc.cluster.local');
  await reaches(db, 'web.front');
  await reaches(job, 'web-pods.front:8080');
  await reaches(web, 'job.shop');
  // The bridge must know the silent interface before any request: its address may have been on another node.
  const { stdout: entries } = await one.host.exec(['bridge', 'fdb', 'show']);
  assert.match(entries, new RegExp(`^02:42:\\S+ dev swt${web.id?.slice(-10)}i master \\S+ static`, 'm'));
  const outside = await bed.client.exec(['curl', '-sf', '-m', '5', `${two.host.address}:30080/cgi-bin/who`]);
  assert.equal(outside.stdout.trim(), '10.78.0.5');

  // This one gets its second interface while it runs.
  await apply(
    'job',
    manifests(
      'job',
      'shop',
      'manager',
      'type: NodePort, ports: [{port: 80, targetPort: 8080, nodePort: 30081}]',
    ),
  );
  await waitFor('the later node port', async () => {
    const { stdout } = await bed.client.exec([
      'curl',
      '-sf',
      '-m',
      '2',
      `${two.host.address}:30081/cgi-bin/who`,
    ]);
    return stdout.trim() === '10.78.0.5';
  });

  await apply('db', database + POLICY);
  await isRefused(job, 'db');
  await reaches(web, 'db.shop');

  await manager.run('grant', 'rm', 'web', 'reach=*');
  await isRefused(web, `${db.address}:8080`);
  await isRefused(web, `${job.address}:8080`);
  await reaches(db, 'web.front');
  await reaches(job, 'web.front');
  assert.deepEqual(
    (await all()).map(({ id }) => id),
    [db.id, web.id, job.id],
  );
});
