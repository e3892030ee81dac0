/** The requests that real clients send to the Docker API: dockerode, Traefik, Portainer, swarm-cronjob. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import Docker from 'dockerode';
import { waitFor } from '../../../support/wait.ts';
import { type ApiNode, startApiNode } from '../../../support/api-node.ts';
import { runTasks } from '../../../support/task-runner.ts';

/** The members that the programs read. */
interface Service {
  readonly ID: string;
  readonly Version: { readonly Index: number };
  readonly Spec: {
    readonly Name: string;
    readonly Labels: Readonly<Record<string, string>>;
    readonly Mode: { readonly Replicated?: { readonly Replicas: number } };
    readonly EndpointSpec: { readonly Mode: string };
    readonly TaskTemplate: { readonly ForceUpdate: number };
  };
  readonly Endpoint: {
    readonly VirtualIPs: readonly { readonly NetworkID: string; readonly Addr: string }[];
  };
}
interface Task {
  readonly ID: string;
  readonly NodeID: string;
  readonly Status: { readonly State: string };
  readonly NetworksAttachments: readonly {
    readonly Network: { readonly ID: string };
    readonly Addresses: readonly string[];
  }[];
}

describe('programs that speak Docker', () => {
  let api: ApiNode;
  let docker: Docker;
  let stop: () => void;

  before(async () => {
    api = await startApiNode();
    stop = runTasks(api, '28.2.2');
    docker = new Docker({ socketPath: api.socketPath, version: 'v1.41' });
  });
  after(async () => {
    stop();
    await api.close();
  });

  async function get<T>(path: string, filters?: object): Promise<T> {
    const query = filters === undefined ? '' : `?filters=${encodeURIComponent(JSON.stringify(filters))}`;
    const { status, body } = await api.send('GET', `/v1.44${path}${query}`);
    assert.equal(status, 200, `${path}: ${JSON.stringify(body)}`);
    return body as T;
  }

  it('dockerode creates, reads, updates and removes objects', async () => {
    const network = await docker.createNetwork({ Name: 'net-app', Driver: 'overlay', Attachable: true });
    const secret = (await docker.createSecret({ Name: 'key-one', Data: 'aGlkZGVu' })) as unknown as {
      id: string;
    };
    const made = (await docker.createService({
      Name: 'web-front',
      Labels: { 'swarm.cronjob.enable': 'true' },
      TaskTemplate: { ContainerSpec: { Image: 'nginx:1' }, Networks: [{ Target: network.id }] },
      Mode: { Replicated: { Replicas: 2 } },
      EndpointSpec: { Mode: 'vip', Ports: [{ TargetPort: 80, PublishedPort: 8080 }] },
    })) as unknown as { id: string };
    const service = docker.getService(made.id);
    const running = await waitFor(
      'both tasks to run',
      async () => {
        const tasks = await docker.listTasks({
          filters: { service: ['web-front'], 'desired-state': ['running'] },
        });
        return tasks.length === 2 && tasks.every((task) => task.Status?.State === 'running') && tasks;
      },
      { timeoutMs: 60_000 },
    );
    assert.equal(running.length, 2);
    const before = (await service.inspect()) as Service;
    await service.update({
      ...before.Spec,
      version: before.Version.Index,
      Mode: { Replicated: { Replicas: 1 } },
    });
    assert.equal(((await service.inspect()) as Service).Spec.Mode.Replicated?.Replicas, 1);
    const names = (await docker.listServices({ filters: { name: ['web-front'] } })) as unknown as Service[];
    assert.deepEqual(
      names.map(({ Spec }) => Spec.Name),
      ['web-front'],
    );
    await docker.getSecret(secret.id).remove();
    await assert.rejects(docker.getService('no-service').inspect(), { statusCode: 404 });
  });

  it('Traefik finds services, their addresses and their nodes', async () => {
    const [service] = await get<Service[]>('/services');
    assert.equal(service?.Spec.EndpointSpec.Mode, 'vip');
    const networks = await get<{ Id: string; Scope: string }[]>('/networks', { scope: { swarm: true } });
    const own = service.Endpoint.VirtualIPs.find((ip) => networks.some(({ Id }) => Id === ip.NetworkID));
    assert.match(own?.Addr ?? '', /^\d+\.\d+\.\d+\.\d+\/\d+$/);
    const filters = { service: { [service.ID]: true }, 'desired-state': { running: true } };
    const tasks = await get<Task[]>('/tasks', filters);
    for (const task of tasks) {
      assert.match(task.NetworksAttachments[0]?.Addresses[0] ?? '', /^\d+\.\d+\.\d+\.\d+\/\d+$/);
      const node = await get<{ Status: { Addr: string } }>(`/nodes/${task.NodeID}`);
      assert.equal(node.Status.Addr, '127.0.0.1');
    }
    assert.ok(tasks.length > 0);
  });

  it('Portainer sees a manager of a swarm', async () => {
    assert.equal((await api.send('GET', '/_ping')).body, 'OK');
    type Info = { Swarm: { LocalNodeState: string; ControlAvailable: boolean; NodeID: string } };
    const { Swarm } = await get<Info>('/info');
    assert.deepEqual([Swarm.LocalNodeState, Swarm.ControlAvailable], ['active', true]);
    const nodes = await get<{ ID: string; ManagerStatus?: { Leader: boolean; Addr: string } }[]>('/nodes');
    assert.equal(nodes.find(({ ID }) => ID === Swarm.NodeID)?.ManagerStatus?.Leader, true);
    const { ID, JoinTokens } = await get<{ ID: string; JoinTokens: { Worker: string } }>('/swarm');
    assert.match(ID, /^\w{25}$/);
    assert.match(JoinTokens.Worker, /^SWMTKN-1-/);
  });

  it('swarm-cronjob runs a service again by forcing an update', async () => {
    const labelled = await get<Service[]>('/services', { label: { 'swarm.cronjob.enable': true } });
    const [{ ID, Version, Spec } = assert.fail()] = labelled;
    const next = {
      ...Spec,
      TaskTemplate: { ...Spec.TaskTemplate, ForceUpdate: Spec.TaskTemplate.ForceUpdate + 1 },
    };
    const path = `/v1.44/services/${ID}/update?version=${Version.Index}`;
    const { status, body } = await api.send('POST', path, JSON.stringify(next));
    assert.equal(status, 200, JSON.stringify(body));
    assert.equal((await get<Service>(`/services/${ID}`)).Spec.TaskTemplate.ForceUpdate, 1);
    // A second update based on the old version is rejected, as in Docker.
    assert.equal((await api.send('POST', path, JSON.stringify(next))).status, 500);
  });
});
