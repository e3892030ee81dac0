/**
 * Tags, local builds and platforms with a real registry, on both image stores of the engine.
 * @needs images
 */
import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { busyboxEntries, importImage, rootEntries } from '../../examples/voting/lib/node-image.ts';
import type { DistributionInfo } from '../../src/model/image-origin.ts';
import { waitFor } from '../support/wait.ts';
import { Daemon } from './lib/daemon.ts';
import { Engine } from './lib/engine.ts';
import { type Host, makeTestBed } from './lib/hosts.ts';

const IMAGE = '127.0.0.1:5000/app:latest';
const bed = await makeTestBed({ hosts: 2 });
after(() => bed.remove());

async function startRegistry(host: Host) {
  const config = join(host.directory, 'registry.yml');
  const storage = { filesystem: { rootdirectory: join(host.directory, 'registry') } };
  writeFileSync(config, JSON.stringify({ version: '0.1', storage, http: { addr: '127.0.0.1:5000' } }));
  const registry = host.spawn(['docker-registry', 'serve', config], 'registry');
  await waitFor('the registry', () => host.fetch('http://127.0.0.1:5000/v2/'));
  return registry;
}

for (const [index, store] of ['classic', 'containerd'].entries()) {
  test(`${store} image store`, async (t) => {
    const host = bed.hosts[index] as Host;
    const config = join(host.directory, 'daemon.json');
    writeFileSync(config, JSON.stringify({ features: { 'containerd-snapshotter': store === 'containerd' } }));
    const engine = new Engine(host, ['--config-file', config]);
    const [registry] = await Promise.all([startRegistry(host), engine.start()]);
    const docker = (...args: string[]) => host.run(['docker', '-H', `unix://${engine.socketPath}`, ...args]);
    const usesContainerd = (await docker('info', '-f', '{{.DriverStatus}}')).includes('snapshotter');
    if (store === 'containerd' && !usesContainerd) return t.skip('this engine has no containerd image store');
    const daemon = new Daemon(host, 'node');
    await daemon.start(
      'init',
      '--advertise-addr',
      host.address,
      '--engine-host',
      `unix://${engine.socketPath}`,
    );

    const build = (version: string, image = IMAGE) =>
      importImage(engine.socketPath, image, [...rootEntries(), ...busyboxEntries()], {
        command: ['/bin/sh', '-c', `echo version-${version}; exec sleep 3600`],
        environment: { PATH: '/bin' },
      });
    const run = async (name: string, ...flags: string[]) => {
      await daemon.run('service', 'create', '-d', '--name', name, '--stop-signal', 'KILL', ...flags, IMAGE);
      const [task] = await daemon.waitForRunning(name, 1);
      const version = await waitFor(
        'its output',
        async () => /version-(\w+)/.exec(await daemon.run('service', 'logs', name))?.[1],
      );
      return { version, task: task ?? assert.fail() };
    };

    await build('old');
    await docker('push', IMAGE);
    await docker('tag', IMAGE, '127.0.0.1:5000/app:old');
    await build('new');
    await docker('push', IMAGE);
    await docker('tag', '127.0.0.1:5000/app:old', IMAGE);

    await t.test('a project keeps its image across down', async () => {
      const image = '127.0.0.1:5000/db:latest';
      const file = join(host.directory, 'compose.yaml');
      writeFileSync(
        file,
        JSON.stringify({
          name: 'shop',
          services: { db: { image, stop_signal: 'KILL', network_mode: 'none' } },
        }),
      );
      const cycle = async (...flags: string[]) => {
        await daemon.run('compose', '-f', file, 'up', '--no-wait', ...flags);
        const [task] = await daemon.waitForRunning('shop_db', 1);
        await daemon.run('compose', '-f', file, 'down');
        return task?.spec.container.image;
      };
      const publish = async (version: string) => {
        await build(version, image);
        await docker('push', image);
        await docker('rmi', image);
      };
      await publish('first');
      const first = await cycle();
      await publish('second');
      assert.equal(await cycle(), first);
      assert.notEqual(await cycle('--pull', 'always'), first);
    });

    await t.test('up changes no service if the registry has lost a layer of one image', async () => {
      const file = join(host.directory, 'pair.yaml');
      const up = (image: (name: string) => string, ...flags: string[]) => {
        const service = (name: string) => ({ image: image(name), stop_signal: 'KILL', network_mode: 'none' });
        writeFileSync(file, JSON.stringify({ name: 'pair', services: { a: service('a'), b: service('b') } }));
        return daemon.run('compose', '-f', file, 'up', ...flags);
      };
      const running = async () =>
        [...(await daemon.waitForRunning('pair_a', 1)), ...(await daemon.waitForRunning('pair_b', 1))].map(
          ({ id }) => id,
        );
      await up(() => '127.0.0.1:5000/app:old', '--no-wait');
      const before = await running();
      const next = (name: string): string => `127.0.0.1:5000/${name}`;
      for (const name of ['a', 'b']) {
        await build(name, `${next(name)}:latest`);
        await docker('push', next(name));
        await docker('rmi', next(name));
      }
      rmSync(join(host.directory, 'registry/docker/registry/v2/repositories/b/_layers'), { recursive: true });
      await assert.rejects(up(next), /cannot get the image of pair_b: .*nothing was changed/);
      assert.deepEqual(await running(), before);
      await daemon.run('compose', '-f', file, 'down');
    });

    await t.test('a pinned service gets the new image and its platform', async () => {
      const { version, task } = await run('pinned');
      assert.equal(version, 'new');
      const listed = await engine.callJson<DistributionInfo>({
        method: 'GET',
        path: `/distribution/${IMAGE}/json`,
      });
      assert.equal(task.spec.container.image, `${IMAGE}@${listed.Descriptor?.digest}`);
      // Also for the single OCI manifest that the containerd store pushes, of which the engine reports no platform.
      const architecture = process.arch === 'x64' ? 'amd64' : process.arch;
      assert.deepEqual(task.spec.placement.platforms, [{ os: 'linux', architecture }]);
    });

    await t.test('so does an unpinned one', async () => {
      assert.equal((await run('unpinned', '--no-resolve-image')).version, 'new');
    });

    await t.test('unchanged deployments and polls download no manifest', async () => {
      const requests = (method: string): number =>
        readFileSync(join(host.directory, 'registry.log'), 'utf8').split(`"${method} /v2/app/manifests/`)
          .length;
      const file = join(host.directory, 'polled.yml');
      const deploy = { replicas: 0, 'x-auto-update': { interval: '1s' } };
      writeFileSync(
        file,
        JSON.stringify({ services: { web: { image: IMAGE, network_mode: 'none', deploy } } }),
      );
      const round = async (): Promise<number> => {
        await daemon.run('stack', 'deploy', '-d', '-c', file, 'polled');
        const before = requests('HEAD');
        await waitFor('two polls', () => requests('HEAD') >= before + 2);
        return requests('GET');
      };
      assert.equal(await round(), await round());
      await daemon.run('service', 'rm', 'polled_web');
    });

    if (usesContainerd)
      await t.test('a pod restarts in place after its image was built again', async () => {
        const path = (name: string): string => join(host.directory, name);
        const buildKit = async (version: string): Promise<void> => {
          writeFileSync(
            path('Dockerfile'),
            `FROM base\nCMD echo ${version} >>/d/runs; echo $(cat /d/runs); exec sleep 3600`,
          );
          await host.run(['tar', '-C', host.directory, '-cf', path('context.tar'), 'Dockerfile']);
          const body = ['-H', 'content-type: application/x-tar', '--data-binary', `@${path('context.tar')}`];
          await host.run([
            'curl',
            '-sf',
            '--unix-socket',
            engine.socketPath,
            ...body,
            'http://docker/build?version=2&t=pod:1',
          ]);
        };
        const printed = (line: string) =>
          waitFor(line, async () => (await daemon.run('service', 'logs', 'k_pod')).includes(line));
        await build('base', 'base');
        await buildKit('one');
        const container = {
          name: 'main',
          image: 'pod:1',
          imagePullPolicy: 'Never',
          volumeMounts: [{ name: 'd', mountPath: '/d' }],
        };
        const spec = { containers: [container], volumes: [{ name: 'd', emptyDir: {} }] };
        writeFileSync(
          path('pod.yml'),
          JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'pod' }, spec }),
        );
        await daemon.run('stack', 'deploy', '-d', '-c', path('pod.yml'), 'k');
        await printed('one');
        const id = (await docker('ps', '-qf', 'ancestor=pod:1')).trim();
        const old = (await docker('inspect', '-f', '{{.Image}}', id)).trim();
        await buildKit('two');
        await docker('kill', id);
        await printed((await docker('images', '-aq', '--no-trunc')).includes(old) ? 'one one' : 'one two');
      });

    await t.test("a local build is not replaced by the registry's image", async () => {
      await docker('tag', IMAGE, '127.0.0.1:5000/app:new');
      await build('local');
      assert.equal((await run('local')).version, 'local');
    });

    await t.test("without the registry, the node's copy runs and the task says so", async () => {
      await docker('tag', '127.0.0.1:5000/app:new', IMAGE);
      await registry.stop(5_000);
      assert.equal((await run('offline', '--no-resolve-image')).version, 'new');
      assert.match(await daemon.run('service', 'ps', '--no-trunc', 'offline'), /uses this node's copy/);
    });
  });
}
