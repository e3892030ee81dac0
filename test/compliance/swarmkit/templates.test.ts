/** Templates as swarmkit fills them in: its own cases, where they are present. */
import assert from 'node:assert/strict';
import test from 'node:test';
import type { TaskId } from '../../../src/model/ids.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { ContainerSpec } from '../../../src/model/spec.ts';
import { expandTemplate, taskTemplateData, type TaskTemplateData } from '../../../src/model/task-template.ts';
import { expandTask, taskFiles } from '../../../src/worker/core/task-expansion.ts';
import type { Json } from '../../support/docker/requests.ts';
import { readVectorFile } from '../../support/shared-data.ts';
import { makeTask } from '../../support/fixtures/worker.ts';

interface Vectors {
  readonly cases: readonly {
    readonly in: Json;
    readonly out?: Json;
    readonly after?: string;
    readonly error?: string;
  }[];
}

const read = (name: string): Vectors | null => readVectorFile<Vectors>(name);
const skipped = (vectors: Vectors | null) => ({ skip: vectors === null ? 'vectors are not here' : false });

const texts = read('swarmkit-template-expand');
test('texts', skipped(texts), () => {
  for (const { in: input, out, error } of texts?.cases ?? []) {
    const data = { ...input.ctx, Service: { Labels: {}, ...input.ctx.Service } } as TaskTemplateData;
    const result = expandTemplate(input.s, data);
    assert.equal(result.ok, error === undefined, input.s);
    if (result.ok) assert.equal(result.value, out, input.s);
  }
});

const specs = read('swarmkit-template-expand-container-spec');
test('container specs', skipped(specs), () => {
  for (const { in: input, out, error } of specs?.cases ?? []) {
    const { task: body, node } = input;
    const parts = (spec: Json): Partial<ContainerSpec> => ({
      env: spec.env ?? [],
      mounts: (spec.mounts ?? []).map((mount: Json) => ({ type: 'volume', readOnly: false, ...mount })),
      ...(spec.hostname === undefined ? {} : { hostname: spec.hostname }),
    });
    const { name = '', labels = {} } = body.service_annotations ?? {};
    const task = makeTask({
      id: body.id as TaskId,
      serviceId: body.service_id,
      slot: body.slot ?? 0,
      nodeId: body.node_id ?? '',
      serviceAnnotations: { name, labels: labels ?? {} },
      container: parts(body.spec.Runtime.container),
    });
    const platform = { os: node?.platform?.os ?? '', architecture: node?.platform?.architecture ?? '' };
    const data = taskTemplateData(task, { hostname: node?.hostname ?? '', platform });
    if (error !== undefined) {
      assert.throws(() => expandTask(task, data), { code: 'INVALID_ARGUMENT' });
      continue;
    }
    const wanted = { ...task.spec.container, ...parts(out) };
    assert.deepEqual(expandTask(task, data).spec.container, wanted, JSON.stringify(input));
  }
});

const payloads = read('swarmkit-template-expand-payload');
test('payloads', skipped(payloads), () => {
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  for (const { in: input, after, error } of payloads?.cases ?? []) {
    const { ctx, payload } = input;
    const uses = (list: Json, kind: 'secret' | 'config'): Json[] =>
      (list ?? []).map((use: Json) => ({
        id: use[`${kind}_id`],
        name: use[`${kind}_name`],
        file: use.Target?.file ?? { name: use[`${kind}_name`] },
      }));
    const secrets = uses(ctx.Secrets, 'secret');
    const configs = uses(ctx.Configs, 'config');
    const task: Task = makeTask({ container: { secrets, configs, env: ctx.Env ?? [] } });
    const table = (kind: string) =>
      new Map([
        [`templated${kind}`, { name: 'templated', data: base64(payload), templating: 'golang' as const }],
        [`referenced${kind}`, { name: 'referenced', data: base64(`my${kind}`) }],
      ]);
    const data = { ...ctx, Service: { Labels: {}, ...ctx.Service } } as TaskTemplateData;
    const files = () => taskFiles(task, data, { secret: table('secret'), config: table('config') });
    if (error !== undefined) {
      assert.throws(files, { code: 'INVALID_ARGUMENT' }, payload);
      continue;
    }
    const found = files().secrets.get('templatedsecret') ?? files().configs.get('templatedconfig') ?? [];
    assert.equal(Buffer.from(found).toString(), after, payload);
  }
});
