/** What a draft keeps, and how it is applied. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ErrorCode, SwarmdError } from '../../../../src/base/errors.ts';
import { LEVEL_0_5 } from '../../../../src/base/feature-level.ts';
import type { StackChanges } from '../../../../src/model/stack/api.ts';
import { toDefinition } from '../../../../src/stacks/compose/definition.ts';
import { readPackage } from '../../../../src/stacks/compose/package/package.ts';
import { applyOnce, newKey } from '../../../../src/dashboard/browser/pages/deploy/apply.ts';
import { changesBetween, isVariable } from '../../../../src/dashboard/browser/pages/deploy/changes.ts';
import {
  EMPTY_DRAFT,
  NOT_KEPT,
  withOpened,
  withPlacedAttachments,
} from '../../../../src/dashboard/browser/pages/deploy/editor/draft.ts';
import {
  restoredDraft,
  storedDraft,
  withoutSecrets,
} from '../../../../src/dashboard/browser/pages/deploy/editor/stored.ts';
import {
  packageCommand,
  restoredPackageDraft,
  storedPackageDraft,
} from '../../../../src/dashboard/browser/pages/deploy/package/options.ts';
import type { StackDefinition } from '../../../../src/model/stack/definition.ts';
import { StackCluster, target } from '../../../support/fixtures/stack-cluster.ts';
import { load } from '../../../support/fixtures/stack-files.ts';

const file = (name: string, text: string) => ({ file: name, content: new TextEncoder().encode(text) });
const throughJson = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

describe('a stored draft', () => {
  it('loses the inline secrets and nothing else', () => {
    const cases: readonly (readonly [string, string])[] = [
      ['secrets:\n  a:\n    content: @\nconfigs:\n  b:\n    content: kept\n', 'hunter2'],
      ['secrets:\n  a:\n    content: @\n  b: {file: x}\n', '|\n      one\n      two'],
      ['secrets: {a: {x-base64: @}, b: {content: "${PW}"}}\nbroken: [', 'aHVudGVyMg=='],
      ['stringData:\n  a: @\nkind: Secret\n---\nkind: ConfigMap\ndata:\n  a: kept\n', "'hunter2'"],
      [
        '{"items": [{"kind": "Secret", "data": {"a": @}}, {"kind": "ConfigMap", "data": {"a": "b"}}]}',
        '"aA=="',
      ],
    ];
    for (const [text, secret] of cases)
      assert.equal(withoutSecrets(text.replace('@', secret)), text.replace('@', `"${NOT_KEPT}"`));
  });

  it('has only the variables and files that are known to be no secret', () => {
    const kept = { file: 'logo', content: Uint8Array.of(0, 255, 128) };
    const draft = {
      ...EMPTY_DRAFT,
      variables: { TAG: '3', PW: 'hunter2' },
      attachments: [kept, file('key', 'k3y')],
      plain: { variables: ['TAG'], files: ['logo'] },
    };
    const restored = restoredDraft(throughJson(storedDraft(draft)));
    assert.deepEqual(restored, { ...draft, variables: { TAG: '3' }, attachments: [kept] });
  });

  it("of 0.3 keeps Swarm's meaning", () => {
    const { meaning: _new, ...stored } = storedDraft(EMPTY_DRAFT);
    assert.equal(restoredDraft(stored).meaning, 'swarm');
  });

  it("has no package's secret, nor does the command", () => {
    const text = 'x-package: {name: db, version: 1, options: {PW: {type: secret}, A: {}, B: {default: b}}}';
    const values = { PW: 'hunter2', A: 'a' };
    const draft = { from: readPackage('db.yml', text), name: 'main', values, installed: null, base: null };
    assert.deepEqual(restoredPackageDraft(throughJson(storedPackageDraft(draft))), {
      ...draft,
      values: { A: 'a' },
    });
    assert.equal(packageCommand(draft).join(' '), 'package install db.yml main --set PW --set A=a');
    const upgrade = packageCommand({ ...draft, installed: { A: 'a', B: 'c' } });
    assert.equal(upgrade.join(' '), 'package upgrade main --set PW --unset B');
  });
});

describe('opened files', () => {
  it('read like clean ones, with the override last and the others where the text asks for them', () => {
    const saved = { file: 'compose.yml', content: Buffer.from('\uFEFFa: é\r\nb: 2\r\n', 'utf16le') };
    const opened = withOpened(
      EMPTY_DRAFT,
      [file('compose.override.yml', 'c: 3'), file('site.yml', ''), saved],
      [],
    );
    assert.deepEqual(opened.sources, [
      { file: 'compose.yml', text: 'a: é\nb: 2\n' },
      { file: 'compose.override.yml', text: 'c: 3' },
    ]);
    const pathsFor = (wanted: string[]) =>
      withPlacedAttachments(opened, wanted).attachments.map((one) => one.file);
    assert.deepEqual(pathsFor(['conf/site.yml']), ['conf/site.yml']);
    assert.deepEqual(pathsFor(['a/site.yml', 'b/site.yml']), ['site.yml']);
  });
});

describe('applying', () => {
  const shop = (mode: string) => target(`services: {web: {image: web, environment: {MODE: ${mode}}}}`);
  const noPause = (): Promise<void> => Promise.resolve();

  it('repeats a request whose answer was lost, and deploys it once', async () => {
    const cluster = new StackCluster();
    const lost: ErrorCode[] = ['OUTCOME_UNKNOWN', 'NO_LEADER'];
    const request = { ...shop('a'), digest: null, baseRevision: 0, once: newKey() };
    const send: Parameters<typeof applyOnce>[0] = async (params) => {
      const result = await cluster.call('stack.apply', params);
      const code = lost.shift();
      if (code !== undefined) throw new SwarmdError(code, 'lost');
      return result;
    };
    assert.equal((await applyOnce(send, request, noPause)).revision, 1);
    assert.deepEqual([lost, await cluster.history()], [[], ['1 deploy']]);
  });

  it('tells a refusal from an outcome that stays unknown', async () => {
    const failing = (code: ErrorCode) =>
      applyOnce(
        () => Promise.reject(new SwarmdError(code, '')),
        { ...shop('a'), digest: null, once: newKey() },
        noPause,
      );
    await assert.rejects(failing('NO_LEADER'), { code: 'NO_LEADER' });
    await assert.rejects(failing('UNAVAILABLE'), { code: 'OUTCOME_UNKNOWN' });
  });

  it('is refused from another revision than the current one', async () => {
    const cluster = new StackCluster();
    await cluster.apply(shop('a'), { baseRevision: 0 });
    await cluster.apply(shop('b'), { baseRevision: 1 });
    for (const baseRevision of [0, 1, 3])
      await assert.rejects(cluster.apply(shop('c'), { baseRevision }), {
        code: 'CONFLICT',
        message: /at revision 2/,
      });
    assert.deepEqual(await cluster.history(), ['1 deploy', '2 deploy']);
  });

  it('is forecast without a write', async () => {
    const cluster = new StackCluster();
    const { index } = cluster.store;
    const text =
      'services: {a: {image: a}, b: {image: b, deploy: {placement: {constraints: [node.labels.x==y]}}}}';
    const { moves } = await cluster.call('stack.forecast', target(text));
    assert.deepEqual(
      moves.map(({ kind, name }) => `${kind} ${name}`),
      ['create shop_a.1', 'pending shop_b.1'],
    );
    assert.equal(cluster.store.index, index);
  });

  it("shows another person's change with its variables marked", () => {
    const [before, after] = [shop('a'), shop('b')].map(({ definition }) => definition) as [
      StackDefinition,
      StackDefinition,
    ];
    const changes = changesBetween(before, after, {});
    assert.deepEqual(
      changes.map(({ name, fields }) => [name, fields.map(isVariable)]),
      [['shop_web', [true]]],
    );
    const external = { ...after, networks: [], external: { ...after.external, networks: ['shop_default'] } };
    assert.deepEqual([changesBetween(after, external, {}), changesBetween(external, after, {})], [[], []]);
    assert.deepEqual(
      changesBetween(null, after, {}).map(({ action }) => action),
      ['create', 'create'],
    );
  });

  it('hides the same password in the changes of a revision as the managers do', async () => {
    const cluster = new StackCluster(LEVEL_0_5);
    const deploy = (TOKEN: string): Promise<StackChanges> => {
      const text = 'services: {web: {image: web, command: [login, "${TOKEN}"]}}';
      const plan = load(text, { stack: 'shop', env: { TOKEN } });
      const definition = { ...toDefinition(plan), passwordFields: plan.passwordFields ?? [] };
      return cluster.apply({ stack: 'shop', definition, revision: null, prune: false });
    };
    const definitionOf = async (revision: number): Promise<StackDefinition> =>
      (await cluster.call('stack.revision', { stack: 'shop', revision })).definition;
    await deploy('first-value');
    const { changes } = await deploy('second-value');
    const view = await cluster.call('stack.inspect', { stack: 'shop' });
    const hidden = [{ path: ['task', 'container', 'args'], masked: true }];
    for (const list of [changes, changesBetween(await definitionOf(1), await definitionOf(2), view)])
      assert.deepEqual(
        list.flatMap(({ fields }) => fields),
        hidden,
      );
  });
});
