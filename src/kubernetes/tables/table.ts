/** Objects as the Table that `kubectl get` prints, with Kubernetes' columns. */
import { type KubernetesDocument, listAt, membersAt, valueAt } from '../../model/kubernetes/document.ts';
import { textAt } from '../../manager/controllers/kubernetes/views/fields.ts';
import { AGE, age, type Column, column, count, each, hasCondition, NAME, NONE, text, wide } from './cells.ts';
import { networkColumns } from './network.ts';
import { workloadColumns } from './workloads.ts';

export interface TableOptions {
  readonly includeObject: 'None' | 'Metadata' | 'Object';
  readonly nowMs: number;
  /** What a row includes of its whole object. */
  readonly whole?: (object: KubernetesDocument) => object;
}

export interface Table {
  readonly kind: 'Table';
  readonly apiVersion: string;
  readonly columnDefinitions: readonly { readonly name: string; readonly priority: number }[];
  readonly rows: readonly { readonly cells: readonly unknown[]; readonly object: unknown }[];
}

export const META = 'meta.k8s.io/v1';
const UNKNOWN = '<unknown>';
const ROLE_LABEL = 'node-role.kubernetes.io/';
const ACCESS_MODES = {
  ReadWriteOnce: 'RWO',
  ReadOnlyMany: 'ROX',
  ReadWriteMany: 'RWX',
  ReadWriteOncePod: 'RWOP',
};

function accessModes(path: string): Column {
  return column('Access Modes', (object) => {
    const own = each(object, path);
    return Object.entries(ACCESS_MODES)
      .flatMap(([mode, short]) => (own.includes(mode) ? short : []))
      .join(',');
  });
}

function keyCount(type: Column['type']): Column {
  const size = (object: KubernetesDocument, key: string): number =>
    Object.keys(membersAt(object, key)).length;
  return column('Data', (object) => size(object, 'data') + size(object, 'binaryData'), type);
}

function nodeStatus(node: KubernetesDocument): string {
  const isCordoned = valueAt(node, 'spec', 'unschedulable') === true;
  return (hasCondition(node, 'Ready') ? 'Ready' : 'NotReady') + (isCordoned ? ',SchedulingDisabled' : '');
}

function nodeRoles({ metadata }: KubernetesDocument): string {
  const labels = Object.keys(metadata.labels ?? {}).filter((label) => label.startsWith(ROLE_LABEL));
  return (
    labels
      .map((label) => label.slice(ROLE_LABEL.length))
      .sort()
      .join(',') || NONE
  );
}

/** Two members of a reference, as `ClusterRole/view`; '' without the reference. */
function reference(name: string, path: string, first: string, change = (word: string) => word): Column {
  return column(name, (object) => {
    const to = valueAt(object, ...path.split('.'));
    return to === undefined ? '' : `${change(textAt(to, first))}/${textAt(to, 'name')}`;
  });
}

function subjects(name: string, kind: string): Column {
  return column(name, (object) =>
    listAt(object, 'subjects')
      .filter((one) => textAt(one, 'kind') === kind)
      .map((one) => (kind === 'ServiceAccount' ? `${textAt(one, 'namespace')}/` : '') + textAt(one, 'name'))
      .join(', '),
  );
}

function flag(name: string, key: string): Column {
  return column(name, (object) => object[key] === true, 'boolean');
}

const BINDING = [
  NAME,
  reference('Role', 'roleRef', 'kind'),
  AGE,
  ...wide(
    subjects('Users', 'User'),
    subjects('Groups', 'Group'),
    subjects('ServiceAccounts', 'ServiceAccount'),
  ),
];
const CLASSES = [
  text('StorageClass', 'spec.storageClassName'),
  text('VolumeAttributesClass', 'spec.volumeAttributesClassName', '<unset>'),
];
const VOLUME_MODE = wide(text('VolumeMode', 'spec.volumeMode', '<unset>'));
const OTHERS = [NAME, text('Created At', 'metadata.creationTimestamp')];

const columnsByKind: ReadonlyMap<string, readonly Column[]> = new Map(
  Object.entries({
    ...workloadColumns,
    ...networkColumns,
    ConfigMap: [NAME, keyCount('string'), AGE],
    Secret: [NAME, text('Type', 'type'), keyCount('string'), AGE],
    ServiceAccount: [NAME, column('Secrets', (object) => listAt(object, 'secrets').length), AGE],
    Namespace: [NAME, text('Status', 'status.phase'), AGE],
    Node: [
      NAME,
      column('Status', nodeStatus),
      column('Roles', nodeRoles),
      AGE,
      text('Version', 'status.nodeInfo.kubeletVersion'),
      ...wide(
        column('Internal-IP', (node) => each(node, 'status.addresses', 'address')[0] || NONE),
        column('External-IP', () => NONE),
        text('OS-Image', 'status.nodeInfo.osImage', UNKNOWN),
        text('Kernel-Version', 'status.nodeInfo.kernelVersion', UNKNOWN),
        text('Container-Runtime', 'status.nodeInfo.containerRuntimeVersion', UNKNOWN),
      ),
    ],
    Event: [
      age('Last Seen', 'lastTimestamp'),
      text('Type', 'type'),
      text('Reason', 'reason'),
      reference('Object', 'involvedObject', 'kind', (kind) => kind.toLowerCase()),
      ...wide(text('Subobject', 'involvedObject.fieldPath'), text('Source', 'source.component')),
      text('Message', 'message'),
      ...wide(age('First Seen', 'firstTimestamp'), count('Count', 'count'), NAME),
    ],
    PersistentVolumeClaim: [
      NAME,
      column('Status', (claim) =>
        claim.metadata['deletionTimestamp'] === undefined ? textAt(claim, 'status', 'phase') : 'Terminating',
      ),
      text('Volume', 'spec.volumeName'),
      text('Capacity', 'status.capacity.storage'),
      accessModes('status.accessModes'),
      ...CLASSES,
      AGE,
      ...VOLUME_MODE,
    ],
    PersistentVolume: [
      NAME,
      text('Capacity', 'spec.capacity.storage'),
      accessModes('spec.accessModes'),
      text('Reclaim Policy', 'spec.persistentVolumeReclaimPolicy'),
      text('Status', 'status.phase'),
      reference('Claim', 'spec.claimRef', 'namespace'),
      ...CLASSES,
      text('Reason', 'status.reason'),
      AGE,
      ...VOLUME_MODE,
    ],
    StorageClass: [
      NAME,
      text('Provisioner', 'provisioner'),
      text('ReclaimPolicy', 'reclaimPolicy', 'Delete'),
      text('VolumeBindingMode', 'volumeBindingMode', 'Immediate'),
      flag('AllowVolumeExpansion', 'allowVolumeExpansion'),
      AGE,
    ],
    PriorityClass: [
      NAME,
      count('Value', 'value'),
      flag('Global-Default', 'globalDefault'),
      AGE,
      text('PreemptionPolicy', 'preemptionPolicy'),
    ],
    RoleBinding: BINDING,
    ClusterRoleBinding: BINDING,
  }),
);

export function partialObject({ metadata }: KubernetesDocument): object {
  return { kind: 'PartialObjectMetadata', apiVersion: META, metadata };
}

export function toTable(
  kind: string,
  items: readonly KubernetesDocument[],
  { includeObject, nowMs, whole = (object) => object }: TableOptions,
): Table {
  const columns = columnsByKind.get(kind) ?? OTHERS;
  const included = (object: KubernetesDocument): unknown => {
    if (includeObject === 'None') return null;
    return includeObject === 'Object' ? whole(object) : partialObject(object);
  };
  return {
    kind: 'Table',
    apiVersion: META,
    columnDefinitions: columns.map(({ name, type, isWide }) => ({
      name,
      type,
      format: name === 'Name' ? 'name' : '',
      description: '',
      priority: isWide === true ? 1 : 0,
    })),
    rows: items.map((object) => ({
      cells: columns.map(({ cell }) => cell(object, nowMs)),
      object: included(object),
    })),
  };
}
