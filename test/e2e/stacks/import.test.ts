/**
 * Moves a real Docker swarm to swarmd with the commands of its checklist.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from '../lib/daemon.ts';
import { Engine } from '../lib/engine.ts';
import { type Host, makeTestBed } from '../lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../lib/images.ts';

const STACK = `
version: "3.8"
services:
  db:
    image: ${BUSYBOX_IMAGE}
    environment: { PASSWORD: "a$$b" }
    volumes: ["data:/data"]
    networks: [default, edge]
    secrets: [key]
    configs: [motd]
    deploy: { endpoint_mode: dnsrr, placement: { constraints: [node.labels.disk==ssd] } }
  idle:
    image: ${BUSYBOX_IMAGE}
    ports: ["8080:80", "53:53/udp"]
    healthcheck: { test: "true", interval: 5s }
    extra_hosts: ["old:192.0.2.1"]
    cap_add: [NET_ADMIN]
    logging: { driver: json-file, options: { max-size: 1m } }
    deploy:
      replicas: 0
      resources: { limits: { cpus: "0.5", memory: 64M } }
      update_config: { order: start-first, max_failure_ratio: 0.1 }
      restart_policy: { condition: on-failure }
volumes: { data: {} }
networks: { edge: { external: true } }
secrets: { key: { file: key } }
configs: { motd: { external: true } }
`;

test('imported services run on their old volumes', async (t) => {
  const bed = await makeTestBed({ hosts: 1 });
  t.after(() => bed.remove());
  const host = bed.hosts[0] as Host;
  const engine = new Engine(host);
  await engine.start();
  await makeBusyboxImage(engine);
  const daemon = new Daemon(host, 'node');
  const address = `unix://${engine.socketPath}`;
  const env = { DOCKER_HOST: address, DOCKER_CONFIG: host.directory };
  const sh = (script: string): Promise<string> =>
    host.run(['sh', '-ec', `cd ${host.directory}; ${script}`], { env, timeoutMs: 120_000 });
  const containers = (count: number): Promise<unknown> =>
    waitFor(`${count} containers`, async () => Number(await sh('docker ps -q | wc -l')) === count, {
      timeoutMs: 90_000,
      everyMs: 500,
    });
  writeFileSync(join(host.directory, 'shop.yml'), STACK);
  await sh(`
    docker swarm init --advertise-addr ${host.address}
    node=$(docker node ls -q)
    docker node update --label-add disk=ssd $node
    docker network create -d overlay --attachable --subnet 10.55.0.0/24 edge
    echo hello | docker config create motd -
    echo sesame > key
    docker stack deploy --resolve-image never -c shop.yml shop
    create='docker service create -d --no-resolve-image'
    $create --name solo --network edge --endpoint-mode dnsrr --constraint node.id==$node --mount 'src={{.Service.Name}}-{{.Task.Slot}},dst=/data' ${BUSYBOX_IMAGE}
    $create --name agent --mode global --network host ${BUSYBOX_IMAGE}`);
  await containers(3);
  await sh(
    'for name in shop_db solo; do docker exec $(docker ps -qf name=$name) sh -c "echo $name > /data/row"; done',
  );

  const state = 'docker service inspect shop_db solo agent; docker ps -q';
  const before = await sh(state);
  const out = join(host.directory, 'out');
  await daemon.run('import', '--engine-host', address, out);
  assert.equal(await sh(state), before);
  const checklist = readFileSync(join(out, 'CHECKLIST.txt'), 'utf8');
  assert.ok(checklist.includes(`shop_db: volume shop_data is on ${host.name}\n`), checklist);
  assert.doesNotMatch(readFileSync(join(out, 'shop.yml'), 'utf8'), /subnet|vxlan/);

  await sh('docker exec $(docker ps -qf name=shop_db) cat /run/secrets/key > out/shop_key.secret');
  for (const [line] of checklist.matchAll(/docker service rm .*/g)) await sh(line);
  await containers(0);
  await sh('docker swarm leave --force');
  await daemon.start('init', '--advertise-addr', host.address, '--engine-host', address);
  await waitFor('the node', async () => (await daemon.call('node.list', {}))[0]?.status.state === 'ready');
  for (const [line] of checklist.matchAll(/(?<=^ +swarmd ).*/gm)) {
    const args = line
      .split(' ')
      .map((word) => (/\.(yml|secret|config)$/.test(word) ? join(out, word) : word));
    const { code, stderr } = await daemon.cli(
      [...args, ...(args[0] === 'stack' ? ['--resolve-image', 'never'] : [])],
      { env, timeoutMs: 90_000 },
    );
    assert.equal(code, 0, stderr);
  }
  for (const service of ['shop_db', 'solo_solo', 'agent_agent']) await daemon.waitForRunning(service, 1);
  const seen = await daemon.run(
    'exec',
    'shop_db',
    'sh',
    '-c',
    'cat /data/row /run/secrets/key /motd; echo $PASSWORD; ping -c1 solo',
  );
  assert.match(seen, /^shop_db\nsesame\nhello\na\$b\nPING solo \(10\.55\.0\./);
  assert.equal(await daemon.run('exec', 'solo_solo', 'cat', '/data/row'), 'solo\n');
  assert.doesNotMatch(checklist, /cannot express|must be edited/);
});
