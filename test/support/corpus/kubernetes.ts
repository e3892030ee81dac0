/** Reads Services and NetworkPolicies as Kubernetes does, from the plain YAML. */
import { loadAll } from 'js-yaml';
import type { StackSource } from '../../../src/stacks/compose/load-stack.ts';
import { type Destination, type Expected, SOME_PORT, type Target } from './expected.ts';

type Labels = Readonly<Record<string, string>>;

interface Port {
  readonly name?: string;
  readonly protocol?: string;
  readonly port?: number | string;
  readonly endPort?: number;
  readonly targetPort?: number | string;
  readonly containerPort?: number;
  readonly nodePort?: number;
}

interface Selector {
  readonly matchLabels?: Labels;
  readonly matchExpressions?: readonly { key: string; operator: string; values?: string[] }[];
}

interface Peer {
  readonly podSelector?: Selector;
  readonly namespaceSelector?: Selector;
  readonly ipBlock?: { readonly cidr: string };
}

interface Rule {
  readonly from?: readonly Peer[];
  readonly to?: readonly Peer[];
  readonly ports?: readonly Port[];
}

/** The fields that matter here, of all kinds. */
interface Manifest {
  readonly kind: string;
  readonly items?: readonly Manifest[];
  readonly metadata: { name: string; namespace?: string; labels?: Labels; annotations?: Labels };
  readonly spec: {
    readonly template?: Manifest;
    readonly replicas?: number;
    readonly serviceName?: string;
    readonly scaleTargetRef?: { readonly name: string };
    readonly containers?: readonly { readonly ports?: readonly Port[] }[];
    readonly hostNetwork?: boolean;
    readonly dnsPolicy?: string;
    readonly type?: string;
    readonly clusterIP?: string;
    readonly selector?: Labels;
    readonly ports?: readonly Port[];
    readonly podSelector?: Selector;
    readonly policyTypes?: readonly string[];
    readonly ingress?: readonly Rule[];
    readonly egress?: readonly Rule[];
  };
}

interface Pod {
  readonly key: string;
  readonly namespace: string;
  readonly labels: Labels;
  readonly owner: Manifest;
  readonly spec: Manifest['spec'];
}

const RUNNING_KINDS = /^(?:Pod|Deployment|ReplicaSet|ReplicationController|StatefulSet|DaemonSet)$/;

export function manifestsOf(sources: readonly StackSource[]): Manifest[] {
  const documents = sources.flatMap(({ text }) => loadAll(text, { json: true }) as (Manifest | null)[]);
  return documents.flatMap((one) => one?.items ?? one ?? []);
}

/** Helm's hooks are not part of the running release. */
export function keepsRunning({ kind, metadata }: Manifest): boolean {
  return RUNNING_KINDS.test(kind) && metadata.annotations?.['helm.sh/hook'] === undefined;
}

export function expectedOfKubernetes(sources: readonly StackSource[]): Expected {
  const all = manifestsOf(sources);
  // Files that state one namespace are meant for `kubectl apply -n`.
  const [only, ...others] = new Set(all.flatMap(({ metadata }) => metadata.namespace ?? []));
  const fallback = only === undefined || others.length > 0 || only.startsWith('kube-') ? 'default' : only;
  const namespaceOf = ({ metadata }: Manifest): string => metadata.namespace ?? fallback;
  const latest = new Map(all.map((one) => [`${one.kind} ${namespaceOf(one)} ${one.metadata.name}`, one]));
  const ofKind = (kind: string): Manifest[] => [...latest.values()].filter((one) => one.kind === kind);
  const pods = [...latest.values()].filter(keepsRunning).map((owner): Pod => {
    const { metadata, spec } = owner.spec.template ?? owner;
    return {
      key: owner.metadata.name,
      namespace: namespaceOf(owner),
      labels: metadata.labels ?? {},
      owner,
      spec,
    };
  });
  const scaled = new Set(ofKind('HorizontalPodAutoscaler').map(({ spec }) => spec.scaleTargetRef?.name));
  const policies = ofKind('NetworkPolicy').map((one) => ({ ...one.spec, namespace: namespaceOf(one) }));
  const podOf = (key: string): Pod => pods.find((pod) => pod.key === key) as Pod;
  const allows = (from: string, to: Target, protocol: string): boolean => {
    const call = { from: podOf(from), to: podOf(to.key), port: Number(to.port), protocol };
    return passes(policies, 'ingress', call) && passes(policies, 'egress', call);
  };
  return {
    workloads: pods.map(({ key, namespace, owner, spec }) => ({
      key,
      replicas: owner.kind === 'DaemonSet' || scaled.has(key) ? null : (owner.spec.replicas ?? 1),
      namespace: spec.hostNetwork === true && spec.dnsPolicy !== 'ClusterFirstWithHostNet' ? null : namespace,
    })),
    destinations: ofKind('Service').flatMap((one) => destinationsOf(one, namespaceOf(one), pods)),
    ...(policies.length === 0 ? {} : { allows }),
  };
}

function protocolOf({ protocol }: Port): string {
  return (protocol ?? 'TCP').toLowerCase();
}

function numberOn(pod: Pod, port: number | string, protocol: string): number | undefined {
  if (typeof port === 'number') return port;
  const ports = (pod.spec.containers ?? []).flatMap((container) => container.ports ?? []);
  return ports.find((one) => one.name === port && protocolOf(one) === protocol)?.containerPort;
}

function destinationsOf(
  { metadata: { name }, spec }: Manifest,
  namespace: string,
  pods: Pod[],
): Destination[] {
  const matchLabels = spec.selector;
  if (matchLabels === undefined) throw new Error(`the Service ${name} has no selector`);
  const selected = pods.filter((pod) => pod.namespace === namespace && matches({ matchLabels }, pod.labels));
  const namesOf = (host: string): Pick<Destination, 'names' | 'local'> => ({
    names: ['.svc.cluster.local', '.svc', ''].map((suffix) => `${host}.${namespace}${suffix}`),
    local: { name: host, namespace },
  });
  return (spec.ports ?? [{ port: SOME_PORT }]).flatMap((port): Destination[] => {
    const protocol = protocolOf(port);
    const number = Number(port.port);
    const targets = selected.flatMap((pod) => {
      const own = numberOn(pod, port.targetPort ?? number, protocol);
      return own === undefined ? [] : [{ key: pod.key, port: own }];
    });
    if (spec.clusterIP !== 'None') {
      const isPublished = spec.type === 'NodePort' || spec.type === 'LoadBalancer';
      const published = isPublished ? { published: { key: `${name}-svc`, port: port.nodePort } } : {};
      return [{ ...namesOf(name), protocol, port: number, targets, ...published }];
    }
    // A headless Service maps no port, and its name has all pods, whichever ports they have.
    const own = targets[0]?.port ?? number;
    const members = selected
      .filter(({ owner }) => owner.spec.serviceName === name)
      .flatMap(({ key, owner }) =>
        Array.from({ length: owner.spec.replicas ?? 1 }, (_, ordinal) => ({
          ...namesOf(`${key}-${ordinal}.${name}`),
          targets: [{ key, port: own, ordinal }],
        })),
      );
    const whole = { ...namesOf(name), targets: selected.map(({ key }) => ({ key, port: own })) };
    return [whole, ...members].map((one) => ({ ...one, protocol, port: own }));
  });
}

function matches({ matchLabels, matchExpressions }: Selector, labels: Labels): boolean {
  return (
    Object.entries(matchLabels ?? {}).every(([key, value]) => labels[key] === value) &&
    (matchExpressions ?? []).every(({ key, operator, values }) => {
      const holds = key in labels && (values?.includes(labels[key] as string) ?? true);
      return holds === (operator === 'In' || operator === 'Exists');
    })
  );
}

function passes(
  policies: readonly (Manifest['spec'] & { readonly namespace: string })[],
  direction: 'ingress' | 'egress',
  { from, to, port, protocol }: { from: Pod; to: Pod; port: number; protocol: string },
): boolean {
  const [own, other] = direction === 'ingress' ? [to, from] : [from, to];
  const applying = policies.filter(
    ({ namespace, podSelector, policyTypes, egress }) =>
      namespace === own.namespace &&
      matches(podSelector ?? {}, own.labels) &&
      (policyTypes?.some((type) => type.toLowerCase() === direction) ??
        (direction === 'ingress' || egress !== undefined)),
  );
  const isPeer = ({ podSelector, namespaceSelector, ipBlock }: Peer): boolean =>
    ipBlock === undefined
      ? matches(podSelector ?? {}, other.labels) &&
        (namespaceSelector === undefined
          ? other.namespace === own.namespace
          : matches(namespaceSelector, { 'kubernetes.io/metadata.name': other.namespace }))
      : ipBlock.cidr === '0.0.0.0/0';
  const isPort = (one: Port): boolean => {
    const first = numberOn(to, one.port ?? port, protocol) ?? Number.NaN;
    return protocolOf(one) === protocol && port >= first && port <= (one.endPort ?? first);
  };
  const anyOrAll = <Item>(items: readonly Item[] | undefined, holds: (item: Item) => boolean): boolean =>
    (items ?? []).length === 0 || (items ?? []).some(holds);
  return anyOrAll(applying, (policy) =>
    (policy[direction] ?? []).some(
      (rule) => anyOrAll(rule.from ?? rule.to, isPeer) && anyOrAll(rule.ports, isPort),
    ),
  );
}
