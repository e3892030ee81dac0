/** Three managers with a database on h1 (ext4) or h2 (XFS) and S3 on h3, and what must hold after each operation. */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { keptFrom } from '../../../src/model/volumes/kept.ts';
import { repositoryOf, repositoryUrl } from '../../../src/model/volumes/target.ts';
import type {
  ManagedVolumeView,
  VolumeBackupView,
  VolumeOperationView,
} from '../../../src/model/volumes/views.ts';
import type { EngineNode } from '../../e2e/lib/engine-cluster.ts';
import { type ContainerEvent, containerEvents, operationEnd } from '../../e2e/lib/volume-watch.ts';
import type { BackupServer } from '../../support/backup-servers.ts';
import { waitFor } from '../../support/wait.ts';
import { Bank, IMAGE, PASSWORD, RECOVERY, type Run, verifyRestored } from './bank.ts';

const VOLUME = 'trial_data';
const COMPOSE = {
  services: {
    db: {
      image: IMAGE,
      secrets: ['password'],
      volumes: ['data:/data'],
      ports: [{ target: 5432, published: 5432, mode: 'host' }],
      deploy: { placement: { 'x-preferred-constraints': ['node.hostname==h1'] } },
    },
  },
  volumes: { data: { 'x-backup': { to: 'offsite', keep: { last: 3 } }, 'x-capture': { max_pause: '1m' } } },
  secrets: { password: { file: 'password' } },
};

export type Nodes = readonly [EngineNode, EngineNode, EngineNode];
export type Kind = 'move' | 'backup';

export class Trial {
  readonly bank = new Bank();
  readonly nodes: Nodes;
  /** Where the outcomes of the moves say that the database is. */
  owner: EngineNode;
  /** By the id of each backup so far, what it must contain. */
  readonly restored = new Map<string, readonly Run[]>();
  readonly #third: EngineNode;
  readonly #s3: BackupServer;
  readonly #events: () => ContainerEvent[];
  #key = '';
  #runsAtRequest: readonly Run[] = [];

  constructor(nodes: Nodes, s3: BackupServer) {
    this.nodes = nodes;
    [this.owner, , this.#third] = nodes;
    this.#s3 = s3;
    this.#events = containerEvents(nodes.slice(0, 2));
  }

  get other(): EngineNode {
    return this.nodes[this.owner === this.nodes[0] ? 1 : 0];
  }

  async deploy(): Promise<void> {
    const { daemon, host } = this.#third;
    const file = (name: string, text: string): string => {
      writeFileSync(join(host.directory, name), text);
      return join(host.directory, name);
    };
    const credentials = Object.entries(this.#s3.credentials).map((entry) => entry.join('='));
    await daemon.run('secret', 'create', 's3', file('credentials', credentials.join('\n')));
    await daemon.run(
      'backup-target',
      'create',
      'offsite',
      this.#s3.url,
      '--credentials',
      's3',
      '--no-cluster',
    );
    this.#key = (await daemon.run('backup-target', 'key', 'offsite')).trim();
    file('password', PASSWORD);
    const compose = file('compose.yml', JSON.stringify(COMPOSE));
    await daemon.run('stack', 'deploy', '-d', '--resolve-image', 'never', '-c', compose, 'trial');
    await this.bank.create(this.owner.host);
  }

  /** Waits until all nodes are ready. */
  leader(): Promise<EngineNode> {
    const probe = async (): Promise<EngineNode | undefined> => {
      const listed = await this.#third.daemon.call('node.list', {});
      assert.ok(
        listed.every(({ status, managerStatus }) => status.state === 'ready' && managerStatus?.reachable),
      );
      return this.nodes.find(({ id }) => id === listed.find((one) => one.managerStatus?.leader)?.id);
    };
    return waitFor('a leader', probe, RECOVERY);
  }

  async perform(kind: Kind): Promise<VolumeOperationView> {
    const { daemon } = this.#third;
    this.#runsAtRequest = [...this.bank.runs];
    const { id } = await (kind === 'move'
      ? daemon.call('volume.move', { name: VOLUME, to: this.other.id })
      : daemon.call('volume.backup', { name: VOLUME }));
    const operation = await operationEnd(this.#third, id, RECOVERY.timeoutMs);
    if (kind === 'move' && operation.phase === 'done') this.owner = this.other;
    return operation;
  }

  async verify({ kind, phase }: VolumeOperationView): Promise<void> {
    await this.leader();
    await this.bank.verify(this.owner.host);
    await waitFor('the volumes to be tidy', () => this.#requireTidy(), RECOVERY);
    const [task] = await this.#third.daemon.waitForRunning('trial_db', 1);
    assert.equal(task?.nodeId, this.owner.id);
    assert.equal(await this.owner.docker('ps', '--format={{.State}}'), 'running\n');
    const lives = this.#events().filter(({ action }) => action === 'start' || action === 'die');
    assert.match(
      lives.map(({ host, action }) => `${host} ${action}`).join(', '),
      /^((h\d) start, \2 die, )*h\d start$/,
      'two servers ran at once',
    );
    const fresh = (await this.#volume()).backups.filter(({ id }) => !this.restored.has(id));
    if (kind === 'backup' && phase === 'done') assert.equal(fresh.length, 1);
    for (const backup of fresh) await this.#restore(backup);
  }

  /** Later faults and prunes must have left them intact. */
  async verifyKeptBackups(): Promise<void> {
    await this.#third.daemon.run('volume', 'verify', VOLUME);
    for (const backup of (await this.#volume()).backups) await this.#restore(backup);
  }

  async #volume(): Promise<ManagedVolumeView> {
    const { volumes } = await (await this.leader()).daemon.call('volume.list', { name: VOLUME });
    const [only, ...others] = volumes.flatMap(({ managed = [] }) => managed);
    assert.ok(only?.nodeId === this.owner.id && others.length === 0, JSON.stringify(volumes));
    return only;
  }

  /** No clone, staged or outdated data may remain. Kept volumes are deleted, for their space. */
  async #requireTidy(): Promise<true> {
    const listed = await Promise.all(
      [this.owner, this.other].map(async (node) => {
        const names = (await node.docker('volume', 'ls', '-q')).split('\n').slice(0, -1);
        assert.deepEqual(
          names.filter((name) => keptFrom(name) === null),
          node === this.owner ? [VOLUME] : [],
        );
        return { node, kept: names.filter((name) => name !== VOLUME) };
      }),
    );
    for (const { node, kept } of listed) if (kept.length > 0) await node.docker('volume', 'rm', ...kept);
    return true;
  }

  async #restore({ id, path, snapshot }: VolumeBackupView): Promise<void> {
    const { host } = this.#third;
    const repository = repositoryOf({ ...this.#s3, key: this.#key }, path);
    const env = {
      ...repository.credentials,
      RESTIC_REPOSITORY: repositoryUrl(repository),
      RESTIC_PASSWORD: repository.password,
    };
    const target = join(host.directory, 'restored');
    await host.run(['restic', '--no-cache', '--no-lock', 'restore', snapshot, '--target', target], {
      ...RECOVERY,
      env,
    });
    await verifyRestored(
      this.#third,
      join(target, 'data'),
      this.restored.getOrInsert(id, this.#runsAtRequest),
    );
    rmSync(target, { recursive: true });
  }
}
