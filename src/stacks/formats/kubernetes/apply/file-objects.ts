/** The objects that a deployment of files stores. */
import { type KubernetesDocument, SERVER_METADATA, valueAt } from '../../../../model/kubernetes/document.ts';
import { storedKinds } from '../../../../model/kubernetes/kinds.ts';
import type { ObjectName } from '../../../../model/kubernetes/objects.ts';
import type { GivenDocument } from '../../../../model/stack/manifests.ts';
import type { StackWarning } from '../../../compose/yaml/reader.ts';
import { Field } from '../../field.ts';
import { Report } from '../../report.ts';
import { givenOf, nodeOf } from '../given.ts';
import { dismissObject } from '../kinds.ts';
import { idOf, readManifests } from '../manifests.ts';
import type { Manifest } from '../objects.ts';
import { isDeployed } from '../workloads/helm-hooks.ts';

export interface FileObject extends ObjectName, GivenDocument {
  readonly document: KubernetesDocument;
  /** Set if it is an export. */
  readonly uid?: string;
}

export interface FileFacts {
  readonly isUpgrade: boolean;
  /** Where earlier files of the stack have put the objects that state no namespace. */
  readonly impliedNamespace: string | undefined;
  readonly stored: readonly ObjectName[];
}

const STORED_KINDS: ReadonlySet<string> = new Set(storedKinds.keys());

/** What an export has of the cluster that it came from. */
const EXPORTED: ReadonlySet<string> = new Set([...SERVER_METADATA, 'managedFields']);

/** The warnings are of what is left out. Throws a COMPOSE error that lists all errors found. */
export function readFileObjects(
  documents: readonly GivenDocument[],
  { isUpgrade, impliedNamespace, stored }: FileFacts,
): { readonly objects: readonly FileObject[]; readonly warnings: readonly StackWarning[] } {
  const report = new Report();
  const fields = documents.map((given) => new Field(nodeOf(given), '', report));
  const manifests = readManifests(fields, STORED_KINDS, (object) => isDeployed(object, isUpgrade), stored);
  for (const { field, kind, apiVersion } of manifests)
    if (storedKinds.get(kind)?.isInert === true) dismissObject(field, kind, apiVersion, STORED_KINDS);
  report.throwErrors();
  const charts = new Set(documents.flatMap(({ file, isFromChart }) => (isFromChart === true ? file : [])));
  const objects = manifests.map((manifest): FileObject => {
    const { kind, name, field } = manifest;
    const given = givenOf(field.node);
    const document = asStored(given.document as KubernetesDocument, manifest);
    const namespace = statesNamespace(document)
      ? manifest.namespace
      : (impliedNamespace ?? manifest.namespace);
    const scope = storedKinds.get(kind)?.isNamespaced === true ? namespace : '';
    const uid = valueAt(given.document, 'metadata', 'uid');
    const more = { isFromChart: charts.has(given.file), ...(typeof uid === 'string' && { uid }) };
    return { ...given, kind, namespace: scope, name, document, ...more };
  });
  return {
    objects: [...new Map(objects.map((one) => [idOf(one), one])).values()],
    warnings: report.warnings,
  };
}

export function statesNamespace(document: KubernetesDocument): boolean {
  return (valueAt(document, 'metadata', 'namespace') ?? '') !== '';
}

export function withoutServerMetadata({
  status: _status,
  ...document
}: KubernetesDocument): KubernetesDocument {
  const metadata = Object.entries(document.metadata).filter(([key]) => !EXPORTED.has(key));
  return { ...document, metadata: Object.fromEntries(metadata) } as KubernetesDocument;
}

/** An item of a list may state no kind, and a generated name becomes the object's own. */
function asStored(given: KubernetesDocument, { apiVersion, kind, name }: Manifest): KubernetesDocument {
  const document = withoutServerMetadata(given);
  return { ...document, apiVersion, kind, metadata: { ...document.metadata, name } };
}
