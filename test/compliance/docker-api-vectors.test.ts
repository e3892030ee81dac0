/**
 * Replays recorded requests of Docker's managers against a one-manager cluster.
 *
 * Statuses, messages and service specs must match, except for the differences in docker-api-differences.ts.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { type ApiNode, type HttpAnswer, startApiNode } from '../support/api-node.ts';
import { readVectorFile } from '../support/shared-data.ts';
import { differences } from './docker-api-differences.ts';

interface Case {
  readonly name: string;
  readonly request: { readonly method: string; readonly path: string; readonly body: unknown };
  readonly response: { readonly status: number; readonly body: unknown };
}

interface Vectors {
  readonly apiVersion: string;
  readonly cases: readonly Case[];
}

/** The fields of objects that the replay reads. */
interface Told {
  readonly ID?: string;
  readonly Id?: string;
  readonly Name?: string;
  readonly Version?: { readonly Index: number };
  readonly Spec?: Readonly<Record<string, unknown>>;
}

const ID = /\b[0-9a-z]{25}\b/g;

/** Status and message of a response, with ids normalized. */
function summary(status: number, body: unknown): string {
  const message = (body as { message?: unknown } | null)?.message;
  return `${status} ${typeof message === 'string' ? message.replaceAll(ID, 'ID').trim() : ''}`;
}

/** Plays the cases in their order. Ids and versions of the recording become those of the objects here. */
class Replay {
  readonly #node: ApiNode;
  readonly #prefix: string;
  readonly #ids = new Map<string, string>();
  readonly #versions = new Map<string, string>();
  /** Errors for objects whose creation is not recorded and which swarmd rejects. */
  readonly #refused = new Map<string, string>();

  constructor(node: ApiNode, apiVersion: string) {
    this.#node = node;
    this.#prefix = apiVersion;
  }

  async play(one: Case): Promise<HttpAnswer> {
    if (one.name.startsWith('service create')) await this.#clear();
    await this.#makeUnrecorded(one);
    const refusal = this.#refused.get(idIn(one.request.path));
    if (refusal !== undefined) return { status: 0, headers: {}, body: refusal };
    const answer = await this.#send(one);
    // The recording shows the second of two updates that were based on the same version.
    return one.name.endsWith('update stale') ? await this.#send(one) : answer;
  }

  async #send(one: Case): Promise<HttpAnswer> {
    const { name, request, response } = one;
    const { method, body } = request;
    const path = request.path.startsWith('!') ? request.path.slice(1) : this.#prefix + request.path;
    const type =
      name === 'POST no content type' ? '' : name === 'POST text' ? 'text/plain' : 'application/json';
    const isEmpty = body === null || body === undefined;
    const text = isEmpty ? undefined : typeof body === 'string' ? body : JSON.stringify(body);
    const url = this.#shortened(one, this.#translate(path));
    const answer = await this.#node.send(method, url, this.#payload(text), type);
    this.#node.plan();
    this.#learn(response.body, answer.body);
    return answer;
  }

  /** The recorder removed each service before the next. */
  async #clear(): Promise<void> {
    const { body } = await this.#node.send('GET', '/services');
    const others = (body as Told[]).filter(({ Spec }) => Spec?.['Name'] !== 'vfix');
    for (const { ID: id } of others) await this.#node.send('DELETE', `/services/${id}`);
    if (others.length > 0) this.#node.plan();
  }

  /** Creates an object that the recording reads but does not create. */
  async #makeUnrecorded({ request, response }: Case): Promise<void> {
    const kind = request.path.split('/')[1] ?? '';
    const id = idIn(request.path);
    const isMade = id === '' || this.#ids.has(id) || this.#refused.has(id);
    if (isMade || !['services', 'networks'].includes(kind)) return;
    if (kind === 'services') await this.#clear();
    const { Spec, Name, ...rest } = response.body as Told;
    const body = kind === 'services' ? Spec : { ...rest, Name, Driver: 'overlay', Options: {} };
    const text = this.#payload(JSON.stringify(body));
    const made = await this.#node.send('POST', `/${kind}/create`, text);
    this.#node.plan();
    this.#learn(response.body, made.body);
    if (made.status !== 201) this.#refused.set(id, summary(made.status, made.body));
  }

  /** The start of an id, where the recording uses one. */
  #shortened({ name, response }: Case, path: string): string {
    if (!name.startsWith('service by')) return path;
    const own = this.#ids.get((response.body as Told).ID ?? '') ?? '';
    return path.replace(/[^/]+$/, (start) => own.slice(0, start.length));
  }

  #translate(path: string): string {
    return path
      .replaceAll(ID, (id) => this.#ids.get(id) ?? id)
      .replace(
        /version=(\d+)/,
        (_all, version: string) => `version=${this.#versions.get(version) ?? version}`,
      );
  }

  #payload(text: string | undefined): string | undefined {
    return text
      ?.replaceAll(ID, (id) => this.#ids.get(id) ?? id)
      .replace('<base64 of 512001 zero bytes>', Buffer.alloc(512_001).toString('base64'));
  }

  /** Remembers what the recorded ids and versions are here. */
  #learn(recorded: unknown, here: unknown): void {
    if (Array.isArray(recorded)) {
      for (const one of recorded as Told[]) {
        const name = one.Name ?? one.Spec?.['Name'];
        const own = Array.isArray(here) ? (here as Told[]) : [];
        // Lists have no order; nodes have no names.
        this.#learn(one, own.find((other) => (other.Name ?? other.Spec?.['Name']) === name) ?? null);
      }
      return;
    }
    const [before, now] = [recorded, here] as (Told | null)[];
    const id = before?.ID ?? before?.Id;
    const own = now?.ID ?? now?.Id;
    if (id !== undefined && own !== undefined) this.#ids.set(id, own);
    const { Version: then } = before ?? {};
    if (then !== undefined && now?.Version !== undefined) {
      this.#versions.set(String(then.Index), String(now.Version.Index));
    }
  }
}

/** The id in a path, or ''. */
function idIn(path: string): string {
  return path.match(ID)?.[0] ?? '';
}

/**
 * A spec normalized for order and ids. swarmd always returns the endpoint, Docker only if the client set it; swarmd
 * returns networks in the task spec, wherever the client put them.
 */
function specOf(body: unknown): string {
  const { Spec = {} } = body as Told;
  const { EndpointSpec = { Mode: 'vip' }, Networks, TaskTemplate, ...rest } = Spec;
  const task = { ...(Networks === undefined ? {} : { Networks }), ...(TaskTemplate as object) };
  return JSON.stringify(sorted({ ...rest, EndpointSpec, TaskTemplate: task })).replaceAll(ID, 'ID');
}

/** Differences from the recording that are not listed as intended. */
async function surprises({ apiVersion, cases }: Vectors): Promise<string[]> {
  const node = await startApiNode();
  const found: string[] = [];
  try {
    const replay = new Replay(node, apiVersion);
    for (const [at, one] of cases.entries()) {
      const answer = await replay.play(one);
      const is = answer.status === 0 ? String(answer.body) : summary(answer.status, answer.body);
      const was = summary(one.response.status, one.response.body);
      const isMeant = differences.some(
        ({ cases: names, here }) => here.test(is) && (answer.status === 0 || names.includes(one.name)),
      );
      if (is !== was) {
        if (!isMeant) found.push(`${at} ${one.name}\n  is  ${is}\n  was ${was}`);
      } else if (one.request.path.includes('insertDefaults')) {
        const [here, there] = [specOf(answer.body), specOf(one.response.body)];
        if (here !== there) found.push(`${at} ${one.name}\n  is  ${here}\n  was ${there}`);
      }
    }
  } finally {
    await node.close();
  }
  return found;
}

function sorted(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sorted);
  if (typeof value !== 'object' || value === null) return value;
  return Object.entries(value)
    .map(([key, member]) => [key, sorted(member)] as const)
    .toSorted(([a], [b]) => a.localeCompare(b));
}

describe('Docker API: recorded requests', () => {
  it('docs/reference/docker-compatibility.md gives the reason of every difference', () => {
    const page = readFileSync(
      new URL('../../docs/reference/docker-compatibility.md', import.meta.url),
      'utf8',
    );
    const text = page.replaceAll(/\s+/g, ' ');
    assert.deepEqual(
      differences.map(({ reason }) => reason).filter((reason) => !text.includes(reason)),
      [],
    );
  });

  for (const file of ['http-api.dockerd28-v1.50', 'http-api.dockerd20-v1.41']) {
    const vectors = readVectorFile<Vectors>(file);
    const skip = vectors === null;
    it(`${file}: the same statuses, messages and specs, or an intended difference`, {
      skip,
    }, async () => {
      assert.deepEqual(await surprises(vectors as Vectors), []);
    });
  }
});
