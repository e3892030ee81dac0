/** One record of the audit log: a row, and below it on request what it changed. */
import { ChevronDown, ChevronRight } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { AuditField, AuditObject, AuditRecord } from '../../../../model/audit/record.ts';
import type { Severity } from '../../../../model/summary/api.ts';
import { hrefWith } from '../../app/location.ts';
import { dateTimeText, momentText } from '../../ui/format.ts';
import { type Fact, Facts } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Status } from '../../ui/status.tsx';

const LINKED = ['service', 'node', 'stack', 'task', 'network', 'config', 'secret'] as const;
const SEVERITIES: Readonly<Record<AuditRecord['outcome'], Severity>> = {
  succeeded: 'fine',
  allowed: 'notice',
  failed: 'troubled',
  denied: 'broken',
  unauthenticated: 'broken',
};

function ObjectName({ object: { kind, id, name, action } }: { readonly object: AuditObject }): JSX.Element {
  const linked = action === 'remove' ? undefined : LINKED.find((one) => one === kind);
  return (
    <>
      <span class="soft">{kind}</span>{' '}
      {linked === undefined ? (
        name
      ) : (
        <Link kind={linked} id={linked === 'stack' ? name : id || name} name={name} />
      )}
    </>
  );
}

function fieldText({ path, masked, old, new: next }: AuditField, { action }: AuditObject): string {
  const text = (value: unknown): string => {
    if (path[0] === 'expiresAt' && typeof value === 'number') return dateTimeText(value);
    return typeof value === 'string' ? value : (JSON.stringify(value) ?? 'not set');
  };
  if (masked === true) return '(hidden)';
  return action === 'create' ? text(next) : `${text(old)} → ${text(next)}`;
}

function Details({ record }: { readonly record: AuditRecord }): JSX.Element {
  const { at, caller, node, detail, firstAt, objects, truncated, reportedByWorker } = record;
  return (
    <div class="stack">
      <Facts
        facts={[
          ['Time', dateTimeText(at)],
          ['First call', firstAt !== undefined && dateTimeText(firstAt)],
          ['User', [caller.name, caller.role].filter(Boolean).join(', ')],
          ['Authentication', caller.via],
          ['From', caller.from],
          ['Received by', node],
          ['Detail', detail],
          ['Source', reportedByWorker && "a worker's own account, which the managers cannot verify"],
        ]}
      />
      {objects.map((object) => (
        <div class="audit-object">
          <div>
            <strong>{object.action ?? 'read'}</strong> <ObjectName object={object} />
          </div>
          <Facts
            facts={(object.fields ?? []).map(
              (field): Fact => [field.path.join('.'), fieldText(field, object)],
            )}
          />
        </div>
      ))}
      {truncated === true && <p class="soft">More changed than one record can hold.</p>}
    </div>
  );
}

export function AuditRow({ record }: { readonly record: AuditRecord }): JSX.Element {
  const { at, caller, operation, outcome, objects, count = 1, detail, kind } = record;
  const [isOpen, setOpen] = useState(false);
  const main = objects.find((one) => one.kind === 'task' || one.kind === 'stack') ?? objects[0];
  const Chevron = isOpen ? ChevronDown : ChevronRight;
  return (
    <>
      <tr class={kind === 'denial' ? 'audit-denial' : undefined}>
        <td>
          <button type="button" class="audit-toggle" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            <Chevron aria-hidden="true" />
            <span class="visually-hidden">Details of </span>
            {momentText(at)}
          </button>
        </td>
        <td class="minor">
          {caller.name === '' ? (
            <span class="soft">{caller.from || 'unknown'}</span>
          ) : (
            <a class="name" href={hrefWith({ user: caller.name, before: null })}>
              {caller.name}
            </a>
          )}
        </td>
        <td>
          <code>{operation}</code>
          <div class="audit-brief soft small">{[caller.name, main?.name].filter(Boolean).join(' · ')}</div>
        </td>
        <td class="minor audit-subject">
          {main !== undefined && (
            <div>
              <ObjectName object={main} />
              {objects.length > 1 && <span class="soft"> and {objects.length - 1} more</span>}
            </div>
          )}
          {detail !== undefined && <div class="soft small">{detail}</div>}
        </td>
        <td>
          <Status severity={SEVERITIES[outcome]}>{count > 1 ? `${outcome} ×${count}` : outcome}</Status>
        </td>
      </tr>
      {isOpen && (
        <tr class="audit-details">
          <td colSpan={5}>
            <Details record={record} />
          </td>
        </tr>
      )}
    </>
  );
}
