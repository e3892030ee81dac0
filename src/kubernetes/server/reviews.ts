/** Tells a caller who it is and what it may do, from the operations of the routes and the caller's stacks. */
import { isInScope } from '../../model/access/caller.ts';
import { contracts, denialOf, type Operation } from '../../model/access/permissions.ts';
import { valueAt } from '../../model/kubernetes/document.ts';
import { decodeBody } from '../../manager/controllers/kubernetes/schema/decode.ts';
import { apiVersionOf, type Resource } from '../../manager/controllers/kubernetes/schema/resources.ts';
import { badRequest } from '../../manager/controllers/kubernetes/schema/status.ts';
import { textAt } from '../../manager/controllers/kubernetes/views/fields.ts';
import { type Call, contentTypeOf, QUESTION_BYTES_MAX, readBody } from './call.ts';
import { jsonReply, type Reply } from './replies.ts';

/** What a route needs of its caller. */
export interface Rule {
  readonly resource: Resource;
  readonly subresource: string;
  readonly verb: string;
  readonly operation: Operation;
}

export async function review(call: Call, rules: readonly Rule[]): Promise<Reply> {
  const { resource, caller } = call;
  const spec = valueAt(decodeBody(contentTypeOf(call), await readBody(call, QUESTION_BYTES_MAX)), 'spec');
  // The question is not repeated: clients do not read it, and aliases can make it large.
  const question = resource.kind !== 'SelfSubjectReview' && { spec: {} };
  const answer = (status: object): Reply =>
    jsonReply(
      { kind: resource.kind, apiVersion: apiVersionOf(resource), metadata: {}, ...question, status },
      201,
    );
  if (resource.kind === 'SelfSubjectAccessReview') return answer(accessStatus(call, rules, spec));
  if (resource.kind === 'SelfSubjectRulesReview') return answer(rulesStatus(call, rules, spec));
  const extra = caller.stacks === null ? {} : { 'swarmd/stacks': caller.stacks };
  const groups = [`swarmd:${caller.role}`, 'system:authenticated'];
  return answer({ userInfo: { username: caller.name, uid: caller.identityId, groups, extra } });
}

/** Returns the function that says why a rule does not hold in the namespace, or null if it does. '' is all of them. */
function judgeOf({ caller, reader }: Call, namespace: string): (rule: Rule) => string | null {
  const isOwn = isInScope(caller, namespace);
  // A stack that was deployed from files may have objects in any namespace.
  const isUsed = namespace !== '' && reader.reaches(caller, namespace);
  return ({ resource, operation, verb, subresource }) => {
    const denial = denialOf(caller, operation);
    if (denial !== null || caller.stacks === null) return denial?.message ?? null;
    const isRead = contracts[operation].effect === 'read' || /^(?:get|list|watch)$/.test(verb);
    const isNew = verb === 'create' && subresource === '';
    const isReached = resource.isNamespaced
      ? isOwn || (isUsed && !isNew) || (namespace === '' && isRead)
      : isRead || (resource.kind === 'Namespace' && isOwn);
    return isReached ? null : `its stacks are ${caller.stacks.join(', ')}`;
  };
}

function accessStatus(call: Call, rules: readonly Rule[], spec: unknown): object {
  const asked = valueAt(spec, 'resourceAttributes');
  if (asked === undefined) {
    if (valueAt(spec, 'nonResourceAttributes') === undefined)
      throw badRequest('exactly one of nonResourceAttributes or resourceAttributes must be specified');
    return { allowed: textAt(spec, 'nonResourceAttributes', 'verb') === 'get' };
  }
  const matches = (key: string, value: string): boolean => [value, '*'].includes(textAt(asked, key));
  const named = rules.filter(
    ({ resource, subresource, verb }) =>
      // kubectl names no group with the resource `*`.
      (matches('group', resource.group) || textAt(asked, 'resource') === '*') &&
      matches('resource', resource.plural) &&
      matches('subresource', subresource) &&
      matches('verb', verb),
  );
  if (named.length === 0) return { allowed: false, reason: 'swarmd does not serve this' };
  const judge = judgeOf(
    call,
    textAt(asked, textAt(asked, 'resource') === 'namespaces' ? 'name' : 'namespace'),
  );
  const reason = named.map(judge).find((one) => one !== null);
  return reason === undefined ? { allowed: true } : { allowed: false, reason };
}

function rulesStatus(call: Call, rules: readonly Rule[], spec: unknown): object {
  const judge = judgeOf(call, textAt(spec, 'namespace'));
  const nameOf = ({ resource, subresource }: Rule): string =>
    [resource.plural, subresource].filter(Boolean).join('/');
  const allowed = rules.filter((rule) => rule.subresource !== 'status' && judge(rule) === null);
  const byResource = Map.groupBy(allowed, (rule) => `${rule.resource.group} ${nameOf(rule)}`);
  const resourceRules = Array.from(byResource.values(), (same) => ({
    apiGroups: [same[0]?.resource.group],
    resources: same.slice(0, 1).map(nameOf),
    verbs: same.map(({ verb }) => verb),
  }));
  return { resourceRules, nonResourceRules: [{ verbs: ['get'], nonResourceURLs: ['*'] }], incomplete: false };
}
