/** One request about an object, with AWS's Signature Version 4. */
import aws4 from 'aws4';
import type { Labels } from '../../../model/meta.ts';
import { send } from '../../../outgoing/request.ts';

export interface S3Request {
  readonly method: 'HEAD' | 'PUT' | 'DELETE';
  readonly endpoint: string;
  /** It starts with the bucket. */
  readonly path: string;
  readonly credentials: Labels;
  readonly nowMs: number;
  readonly signal: AbortSignal;
}

function urlOf({ endpoint, path, credentials: { S3_BUCKET_LOOKUP = 'auto' } }: S3Request): URL {
  const url = new URL(endpoint.includes('://') ? endpoint : `https://${endpoint}`);
  const parts = path.split('/').filter(Boolean);
  if (S3_BUCKET_LOOKUP === 'dns' || (S3_BUCKET_LOOKUP === 'auto' && url.hostname === 's3.amazonaws.com'))
    url.hostname = `${parts.shift()}.${url.hostname}`;
  url.pathname = parts
    .map(encodeURIComponent)
    .join('/')
    .replaceAll(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`);
  return url;
}

function signed({ method, credentials, nowMs }: S3Request, url: URL, region: string, body = ''): Labels {
  const time = new Date(nowMs).toISOString().replaceAll(/[-:]|\.\d+/g, '');
  const { headers = {} } = aws4.sign(
    {
      service: 's3',
      region,
      method,
      host: url.host,
      path: url.pathname,
      body,
      headers: { 'X-Amz-Date': time },
    },
    {
      accessKeyId: credentials['AWS_ACCESS_KEY_ID'] ?? '',
      secretAccessKey: credentials['AWS_SECRET_ACCESS_KEY'] ?? '',
      sessionToken: credentials['AWS_SESSION_TOKEN'] ?? '',
    },
  );
  return Object.fromEntries(
    Object.entries(headers).map(([name, value]) => [name.toLowerCase(), String(value)]),
  );
}

/** A PUT stores one byte. */
export async function s3Status(request: S3Request, bucketRegion?: string): Promise<number> {
  const { method, credentials, signal } = request;
  const region =
    bucketRegion ?? credentials['AWS_DEFAULT_REGION'] ?? credentials['AWS_REGION'] ?? 'us-east-1';
  const [url, body] = [urlOf(request), method === 'PUT' ? '\n' : undefined];
  const headers = signed(request, url, region, body);
  const response = await send(url, { method, headers, body, caPem: credentials['CA_CERTIFICATE'], signal });
  response.destroy();
  const stated = String(response.headers['x-amz-bucket-region'] ?? region);
  if (bucketRegion === undefined && stated !== region) return await s3Status(request, stated);
  return response.statusCode ?? 0;
}
