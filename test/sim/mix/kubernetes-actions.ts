/** The operator's changes of Kubernetes objects, one at a time and in any order, and what must follow from them. */
import { loadDerivation } from '../../../src/manager/controllers/kubernetes/load.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import type { Caller } from '../../../src/model/access/caller.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../../src/model/api.ts';
import type { KubernetesDocument } from '../../../src/model/kubernetes/document.ts';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';
import type { Dice } from '../draws.ts';
import type { Ledger } from './ledger.ts';
import { changeReach, unrouted } from './reach-actions.ts';

// An import takes real time, which a run must not wait for.
const { prepareObjects } = await loadDerivation();

const NAMESPACE = 'kube';
const DEPLOYER: Caller = { name: 'ci', role: 'deployer', stacks: [NAMESPACE], via: 'socket', from: 'sim' };

export type Call = <M extends ApiMethod>(
  method: M,
  params: ApiParams<M>,
  caller?: Caller,
) => Promise<ApiResult<M>>;

function anyDocument(dice: Dice): object {
  const env = [{ name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'login', key: 'password' } } }];
  const container = { command: ['run'], args: [String(dice.below(3))], env };
  const mounted = (name: string) => ({ ...container, volumeMounts: [{ name, mountPath: '/data' }] });
  const replicas = dice.below(3);
  const volumes = [{ name: 'site', configMap: { name: 'site' } }];
  const volumeClaimTemplates = [{ metadata: { name: 'data' }, spec: {} }];
  return dice.oneOf(
    object('Secret', 'login', { stringData: { password: `value-${dice.below(2)}` } }),
    object('ConfigMap', 'site', { data: { page: String(dice.below(3)) } }),
    object('Service', 'web', { spec: { selector: { app: dice.oneOf('web', 'db') }, ports: [{ port: 80 }] } }),
    workload('Deployment', 'web', { replicas }, podSpec(mounted('site'), { volumes })),
    workload('StatefulSet', 'db', { replicas, volumeClaimTemplates }, podSpec(mounted('data'))),
  );
}

export async function changeObject(ledger: Ledger, call: Call): Promise<void> {
  const { dice } = ledger.world;
  if (dice.chance(150)) return changeReach(ledger, call, NAMESPACE);
  const caller = dice.chance(300) ? DEPLOYER : undefined;
  const document = anyDocument(dice) as KubernetesDocument;
  const { kind, metadata } = document;
  const stored = ledger.store?.get('kubernetesObject', `${NAMESPACE}/${NAMESPACE}/${kind}/${metadata.name}`);
  const write = { kind, namespace: NAMESPACE, name: metadata.name, document, dryRun: false };
  const way = stored === undefined ? 'create' : dice.oneOf('update', 'update', 'update', 'delete', 'other');
  if (way !== 'other')
    await call(
      'kubernetes.write',
      { ...write, verb: way, ...(way === 'delete' && { document: null }) },
      caller,
    );
  else if (stored?.service !== undefined) await call('service.remove', { ref: stored.service }, caller);
  else {
    const revision = Math.max(1, (ledger.store?.get('stack', NAMESPACE)?.revision ?? 1) - dice.below(4));
    await call(
      'stack.apply',
      { stack: NAMESPACE, definition: null, revision, prune: false, digest: null },
      caller,
    );
  }
  ledger.count(`action.object.${way}`);
}

/** Every stored workload has its service, no service lacks its object, and deriving again would change nothing. */
export function underived(ledger: Ledger, store: Store, nowMs: number): string[] {
  const owned = new Set(store.all('kubernetesObject').map(({ service }) => service));
  const strays = store
    .all('service')
    .filter(
      ({ spec, pendingDelete }) =>
        !pendingDelete && spec.name.startsWith(`${NAMESPACE}_`) && !owned.has(spec.name),
    )
    .map(({ spec }) => `objects: service ${spec.name} has no object`);
  if (owned.size === 0) return strays;
  ledger.count('check.derived');
  const context = { view: store, random: { uint32: () => 1 }, nowMs: () => nowMs };
  const request = { stack: NAMESPACE, definition: null, revision: null, prune: false };
  const { changes } = prepareObjects(context, request, { writes: [], removals: [] }).plan;
  return [
    ...strays,
    ...unrouted(store),
    ...[...owned].flatMap((name) =>
      name && !store.byName('service', name) ? `objects: ${name} is missing` : [],
    ),
    ...changes
      .filter(({ kind, action }) => kind === 'service' && action !== 'keep')
      .map(({ name }) => `objects: ${name} is outdated`),
  ];
}
