/** The verbs get, list and watch. */
import { timeLimit } from '../../base/abort.ts';
import { systemClock } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import { jsonOnce } from '../../http/json-once.ts';
import type { ApiResult } from '../../model/api.ts';
import type { ObjectList } from '../../model/kubernetes/api.ts';
import type { KubernetesDocument } from '../../model/kubernetes/document.ts';
import { scaleView, withCurrentMetrics } from '../../manager/controllers/kubernetes/views/policies.ts';
import { type Call, objectQueryOf, requireObject } from './call.ts';
import { statusOf } from './failures.ts';
import { type Form, formOf } from './forms.ts';
import { listMetadata, pageOf } from './pages.ts';
import { JSON_TYPE, jsonReply, listReply, type Reply } from './replies.ts';
import { countOf, isSet } from './target.ts';

/** Clients resume a watch that ends. */
const WATCH_SECONDS_MAX = 3_600;
const INITIAL_EVENTS_END = { 'k8s.io/initial-events-end': 'true' };

/** Returns the function that adds the leader's measurements to autoscalers. They are no part of a view, having no version. */
async function measurer(call: Call): Promise<(object: KubernetesDocument) => KubernetesDocument> {
  const { resource, reader, endpoint, signal, caller } = call;
  if (resource.kind !== 'HorizontalPodAutoscaler') return (object) => object;
  try {
    const services = await reader.servicesOf(objectQueryOf(call), signal, caller);
    const answer = await endpoint.call('service.autoscaling', {}, signal, caller);
    return (object) => {
      const service = services.get(object.metadata.uid ?? '');
      const measured = service && (answer as ApiResult<'service.autoscaling'>)[service.id];
      return service && measured ? withCurrentMetrics(object, service, measured) : object;
    };
  } catch (error) {
    if (error instanceof SwarmdError) return (object) => object;
    throw error;
  }
}

export async function get(call: Call): Promise<Reply> {
  const [form, { object }] = [formOf(call), await requireObject(call)];
  return jsonReply(form.one((await measurer(call))(object)));
}

export async function getScale(call: Call): Promise<Reply> {
  return jsonReply(scaleView((await requireObject(call)).object));
}

export async function list(call: Call): Promise<Reply> {
  const { query, reader, signal, caller } = call;
  const form = formOf(call);
  const page = pageOf(query);
  const found = await reader.list({ ...objectQueryOf(call), page }, signal, caller);
  const shown = {
    ...form.list(found.items.map(await measurer(call)), found.resourceVersion),
    metadata: listMetadata(page, found),
  };
  return listReply(shown);
}

export async function watch(call: Call): Promise<Reply> {
  const { query, reader, signal, caller } = call;
  const form = formOf(call);
  const asked = countOf(query, 'resourceVersion') || null;
  const seconds = Math.min(countOf(query, 'timeoutSeconds') || WATCH_SECONDS_MAX, WATCH_SECONDS_MAX);
  const startsWithState = query.has('sendInitialEvents') ? isSet(query, 'sendInitialEvents') : asked === null;
  // Even without its items, a list lets a denial or a bad selector have its own HTTP status.
  const selected = objectQueryOf(call);
  const fieldSelector = [selected.fieldSelector, 'metadata.name='].filter(Boolean).join(',');
  const state = await reader.list(
    startsWithState ? selected : { ...selected, fieldSelector },
    signal,
    caller,
  );
  const start = startsWithState || asked === null ? state : { items: [], resourceVersion: asked };
  return { contentType: JSON_TYPE, chunks: events(call, form, start, seconds) };
}

/** The next event is taken only when the client has read the last, so a slow one ends with `Expired`. */
async function* events(call: Call, form: Form, start: ObjectList, seconds: number): AsyncGenerator<string> {
  const { query, reader, signal, caller } = call;
  const line = (type: string, object: object): string => `{"type":"${type}","object":${jsonOnce(object)}}\n`;
  const bookmark = (version: number, more?: object): string =>
    line('BOOKMARK', form.empty({ resourceVersion: String(version), ...more }));
  const hasBookmarks = isSet(query, 'allowWatchBookmarks');
  using limit = timeLimit(systemClock(), seconds * 1_000, undefined, signal);
  for (const object of start.items.map(await measurer(call))) yield line('ADDED', form.one(object));
  if (hasBookmarks && isSet(query, 'sendInitialEvents'))
    yield bookmark(start.resourceVersion, { annotations: INITIAL_EVENTS_END });
  try {
    for await (const event of reader.watch(
      objectQueryOf(call),
      start.resourceVersion,
      limit.signal,
      caller,
    )) {
      if (event.type !== 'BOOKMARK') yield line(event.type, form.one((await measurer(call))(event.object)));
      else if (hasBookmarks) yield bookmark(event.resourceVersion);
    }
    signal.throwIfAborted();
  } catch (error) {
    if (limit.signal.aborted && !signal.aborted) return;
    const { status } = statusOf(signal.aborted ? signal.reason : error);
    // After a plain end clients resume, while an error makes `kubectl wait` and `rollout status` give up.
    if (status.code !== 503) yield line('ERROR', status);
  }
}
