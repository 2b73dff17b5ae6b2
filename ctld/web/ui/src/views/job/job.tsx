import { Page } from "../../components/layout";

export function JobView({ id }: { id: string }) {
  return <Page title={`Job ${id}`} />;
}
