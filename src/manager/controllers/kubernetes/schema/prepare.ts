/** From a request's body to the document to store: patches, defaults, validation, immutability and field managers. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { isObject } from '../../../../base/is-object.ts';
import { utcText } from '../../../../model/cron.ts';
import { withNewForms } from '../../../../model/kubernetes/alternatives.ts';
import {
  type KubernetesDocument,
  type Members,
  membersAt,
  SERVER_METADATA,
  valueAt,
} from '../../../../model/kubernetes/document.ts';
import { storedKinds } from '../../../../model/kubernetes/kinds.ts';
import { serverSideApply } from './apply.ts';
import { autoscalerInV1, autoscalerOfV1 } from './autoscaler-v1.ts';
import { forbiddenField, invalidValue, required, tooLong, unsupported } from './causes.ts';
import { conform, type Reading } from './conform.ts';
import { decodeBody, mediaTypeOf } from './decode.ts';
import { withDefaults } from './defaults.ts';
import { countOf, VALUES_MAX, without, withValue } from './json.ts';
import { jsonPatch, mergePatch } from './json-patch.ts';
import { MANAGED_FIELDS, trackUpdate, type Writer } from './managers.ts';
import { normalize } from './normalize.ts';
import { PATCH_TYPES, patchTypesOf } from './open-api.ts';
import { apiVersionOf, autoscalersV1, type Resource } from './resources.ts';
import { SCALE, scaleOf } from './scale.ts';
import { shapeOfBody, shapeOfKind } from './shapes.ts';
import {
  badRequest,
  invalid,
  type StatusCause,
  type Subject,
  tooLarge,
  unsupportedMediaType,
} from './status.ts';
import { createdForm, updatedForm } from './stored-form.ts';
import { strategicPatch } from './strategic-patch.ts';
import { checkUpdate, withAllocations, withShownValues } from './updates.ts';
import { validate } from './validate.ts';

export type WriteInput =
  | { readonly kind: 'replace'; readonly document: unknown }
  | { readonly kind: 'patch'; readonly contentType: string; readonly body: Buffer };

export interface WriteRequest {
  readonly resource: Resource;
  /** The object as a get returns it, also for a subresource; null for a creation. */
  readonly before: KubernetesDocument | null;
  /** The stored document of which `before` is the view. */
  readonly given?: KubernetesDocument | undefined;
  readonly input: WriteInput;
  readonly fieldManager: string;
  readonly force: boolean;
  /** `Strict`, `Ignore`, or `Warn`, which is the default. */
  readonly fieldValidation: string | null | undefined;
  /** With `scale`, the input is or patches a Scale, and the result is the workload. */
  readonly subresource?: string | null | undefined;
  readonly nowMs: number;
}

export interface PreparedWrite {
  /**
   * Without a status. Its `resourceVersion` and `uid` are those that the input states, or else those of `before`: the
   * caller checks them, and the name and namespace.
   */
  readonly document: KubernetesDocument;
  /** The same without the defaults and filled-in values that the client did not choose. */
  readonly stored: KubernetesDocument;
  readonly warnings: readonly string[];
}

/** The kind of which the input is an object. */
type Target = Subject & Pick<Resource, 'version'>;

const VALIDATIONS = ['', 'Ignore', 'Strict', 'Warn'];
const MANAGER_LENGTH_MAX = 128;
const CAUSES_MAX = 1_000;
/** With these, an update names the object that it changes. */
const PRECONDITIONS = ['uid', 'resourceVersion'];

export function isApply({ input }: Pick<WriteRequest, 'input'>): boolean {
  return input.kind === 'patch' && mediaTypeOf(input.contentType) === PATCH_TYPES.apply;
}

function checkOptions(request: WriteRequest): void {
  const { input, before, fieldManager, force } = request;
  const validation = request.fieldValidation ?? '';
  const causes = [
    !VALIDATIONS.includes(validation) && unsupported('fieldValidation', validation, VALIDATIONS),
    fieldManager.length > MANAGER_LENGTH_MAX && tooLong('fieldManager', MANAGER_LENGTH_MAX),
    /\p{Cc}/u.test(fieldManager) &&
      invalidValue('fieldManager', fieldManager, 'must only contain printable characters'),
    isApply(request) && fieldManager === '' && required('fieldManager', 'is required for apply patch'),
    input.kind === 'patch' &&
      !isApply(request) &&
      force &&
      forbiddenField('force', 'may not be specified for non-apply patch'),
  ].filter((cause) => cause !== false);
  const verb = input.kind === 'patch' ? 'Patch' : before === null ? 'Create' : 'Update';
  if (causes.length > 0)
    throw invalid({ kind: `${verb}Options`, group: 'meta.k8s.io', plural: '' }, '', causes);
}

function bounded<T>(value: T): T {
  if (countOf(value) > VALUES_MAX) throw tooLarge(`an object has at most ${VALUES_MAX} values`);
  return value;
}

/** The object that the input asks for, or an apply patch itself. */
function requested(input: WriteInput, current: Members, target: Target): Members {
  const { kind } = target;
  const type = input.kind === 'patch' ? mediaTypeOf(input.contentType) : null;
  if (type !== null && !patchTypesOf(kind).includes(type)) throw unsupportedMediaType(patchTypesOf(kind));
  const body = bounded(input.kind === 'patch' ? decodeBody(type ?? '', input.body) : input.document);
  let result = body;
  if (type === PATCH_TYPES.json) result = jsonPatch(current, body);
  if (type === PATCH_TYPES.merge) result = mergePatch(current, body);
  if (type === PATCH_TYPES.strategic && isObject(body))
    // Ansible's patch of a Scale has the workload's kind, which Kubernetes overlooks.
    result = strategicPatch(
      current,
      kind === SCALE.kind ? without(body, 'kind', 'apiVersion') : body,
      shapeOfBody(apiVersionOf(target), kind),
    );
  if (!isObject(result)) throw badRequest(`the body of the request must describe a ${kind}, as an object`);
  return bounded(result);
}

interface Read {
  /** As the client wrote it, without a status; `value` if it has unknown fields. */
  readonly given: Members;
  /** With the schema's types. */
  readonly value: Members;
  readonly warnings: readonly string[];
}

function readInput(request: WriteRequest, current: Members, target: Target): Read {
  const { input, fieldValidation } = request;
  const given = requested(input, current, target);
  const reading: Reading = isApply(request) ? 'intent' : 'object';
  const type = { apiVersion: apiVersionOf(target), kind: target.kind };
  for (const [key, expected] of Object.entries(type)) {
    const stated = valueAt(given, key) ?? (reading === 'intent' ? '' : expected);
    if (stated !== expected)
      throw badRequest(`the ${key} in the data does not match the expected ${key} (${expected})`);
  }
  const typed = { ...without(given, 'status'), ...type };
  const { value, unknown, mistyped } = conform(typed, shapeOfBody(type.apiVersion, type.kind), reading);
  const refuse = (why: string): Error => {
    if (input.kind === 'replace')
      return badRequest(
        `${target.kind} in version "${target.version}" cannot be handled as a ${target.kind}: ${why}`,
      );
    if (reading === 'intent') return badRequest(`failed to create typed patch object: ${why}`);
    return invalid(target, nameOf(current), [invalidValue('patch', undefined, why)]);
  };
  if (mistyped.length > 0) throw refuse(mistyped.join(', '));
  // Nobody could own a field that the schema lacks.
  if (reading === 'intent' && unknown.length > 0)
    throw refuse(unknown.map((path) => `.${path}: field not declared in schema`).join(', '));
  const findings = unknown.map((path) => `unknown field ${JSON.stringify(path.slice(0, 300))}`);
  if (fieldValidation === 'Strict' && findings.length > 0)
    throw refuse(`strict decoding error: ${findings.join(', ')}`);
  // An empty list would be left out, and so mean no change. One empty entry clears the managers too.
  const clears = reading === 'object' && deepEqual(valueAt(given, ...MANAGED_FIELDS), []);
  return {
    given: unknown.length === 0 ? typed : value,
    value: clears ? withValue(value, MANAGED_FIELDS, [{}]) : value,
    warnings: fieldValidation === 'Ignore' ? [] : findings,
  };
}

function readAutoscalerV1(request: WriteRequest): Read {
  const { before } = request;
  const read = readInput(request, before === null ? {} : autoscalerInV1(before), autoscalersV1);
  const value = autoscalerOfV1(read.value, before, isApply(request));
  return { ...read, given: value, value };
}

function nameOf(document: Members): string {
  return (valueAt(document, 'metadata', 'name') ?? '') as string;
}

/** The workload that a Scale asks for; for an apply, the patch of the workload. */
function ofScale(scale: Members, before: Members, isIntent: boolean): Members {
  const { resourceVersion, uid, name } = membersAt(scale.metadata);
  const replicas = valueAt(scale, 'spec', 'replicas') ?? (isIntent ? undefined : 0);
  const base = isIntent ? {} : before;
  const stated = Object.entries({ resourceVersion, uid, name }).filter(([, value]) => value !== undefined);
  const metadata = { ...membersAt(base.metadata), ...Object.fromEntries(stated) };
  return withValue({ ...base, metadata }, ['spec', 'replicas'], replicas);
}

/** The object with its defaults, and with what the server keeps of `before`. */
function completed(document: Members, before: Members | null, resource: Resource): Members {
  const shape = shapeOfKind(resource.kind);
  const old = membersAt(before?.metadata);
  const ignored = [
    ...SERVER_METADATA.filter((key) => before === null || !PRECONDITIONS.includes(key)),
    ...(resource.isNamespaced ? [] : ['namespace']),
  ];
  const kept = Object.fromEntries([...SERVER_METADATA, 'namespace'].map((key) => [key, old[key]]));
  const metadata = { ...kept, ...without(membersAt(document.metadata), ...ignored) };
  const defaulted = (one: Members): Members => withDefaults(conform(one, shape, 'object').value, shape);
  const result = defaulted({ ...document, metadata });
  return before === null || resource.kind !== 'Service' ? result : defaulted(withAllocations(before, result));
}

/** What `stack deploy` accepted and Kubernetes would not stays, as long as an update leaves it alone. */
function check(before: Members | null, after: Members, resource: Resource): void {
  const causesOf = (one: Members): IteratorObject<StatusCause> =>
    validate(one, shapeOfKind(resource.kind)).take(CAUSES_MAX);
  const known = new Set(before === null ? [] : causesOf(before).map((cause) => JSON.stringify(cause)));
  const causes = [
    ...causesOf(after).filter((cause) => !known.has(JSON.stringify(cause))),
    ...(before === null ? [] : checkUpdate(before, after)),
  ];
  if (causes.length > 0) throw invalid(resource, nameOf(after), causes);
}

/** Throws a StatusError. A write that changes nothing gives a document equal to `before` without its status. */
export function prepareWrite(request: WriteRequest): PreparedWrite {
  checkOptions(request);
  const { resource, force } = request;
  const shape = shapeOfKind(resource.kind);
  const isScale = request.subresource === 'scale';
  const view = request.before === null ? null : without(request.before, 'status');
  const before = view === null ? null : completed(view, view, resource);
  const current = request.before !== null && isScale ? scaleOf(request.before) : (request.before ?? {});
  const { given, value, warnings } =
    resource === autoscalersV1
      ? readAutoscalerV1(request)
      : readInput(request, current, isScale ? SCALE : resource);
  const wanted = isScale ? ofScale(value, before ?? {}, isApply(request)) : value;
  const writer: Writer = {
    manager: request.fieldManager,
    apiVersion: storedKinds.get(resource.kind)?.apiVersion ?? apiVersionOf(resource),
    subresource: isScale ? 'scale' : '',
    time: utcText(request.nowMs),
  };
  const unfilled = request.given ? without(normalize(request.given), 'status') : before;
  let stated = wanted;
  const complete = (merged: Members): Members => {
    const document = request.input.kind === 'patch' ? withNewForms(before, merged) : merged;
    stated = conform(document, shape, 'object').value;
    return completed(
      before && unfilled ? withShownValues(document, before, unfilled) : document,
      before,
      resource,
    );
  };
  if (isApply(request) && valueAt(wanted, ...MANAGED_FIELDS) !== undefined)
    throw badRequest('metadata.managedFields must be nil');
  const after = isApply(request)
    ? serverSideApply({ before, unfilled, given, intent: wanted, shape, writer, force, complete })
    : trackUpdate(before, complete(wanted), shape, writer);
  check(before, bounded(after), resource);
  const outcome = { after: after as KubernetesDocument, stated };
  const document = (deepEqual(after, before) ? view : after) as KubernetesDocument;
  if (before === null) return { document, stored: createdForm({ ...outcome, stated: given }), warnings };
  return {
    document,
    stored: request.given ? updatedForm(outcome, before, request.given) : document,
    warnings,
  };
}
