"""Uses Superset's REST API as its pages do: adds a database, lists tables, runs SQL Lab, and draws a chart."""

import sys
from typing import Any

from superset.app import create_app
from superset.extensions import appbuilder, db

url, query = sys.argv[1:]
app = create_app()
with app.app_context():
    appbuilder.sm.user_model.metadata.create_all(db.engine)
    appbuilder.add_permissions(update_perms=True)
    appbuilder.sm.sync_role_definitions()
    appbuilder.sm.add_user("admin", "", "", "admin@localhost", appbuilder.sm.find_role("Admin"), "admin")
client = app.test_client()
client.post("/login/", data={"username": "admin", "password": "admin"})


def call(path: str, **body: Any) -> Any:
    response = client.open(f"/api/v1/{path}", method="POST" if body else "GET", json=body or None)
    assert response.status_code < 300, (path, response.text)
    return response.json


call("database/test_connection/", database_name="Synod", sqlalchemy_uri=url)
database = call("database/", database_name="Synod", sqlalchemy_uri=url, expose_in_sqllab=True)["id"]
assert "public" in call(f"database/{database}/schemas/")["result"]
tables = call(f"database/{database}/tables/?q=(schema_name:public)")["result"]
assert {it["value"]: it["type"] for it in tables} == {"customers": "table", "orders": "view", "salaries": "view"}
columns = call(f"database/{database}/table_metadata/?name=customers&schema=public")["columns"]
assert [it["name"] for it in columns] == ["id", "name", "credit"], columns
joined = call("sqllab/execute/", database_id=database, schema="public", sql=query)["data"]
assert joined == [{"name": "Ann", "tier": "gold", "total": 42}], joined
dataset = call("dataset/", database=database, schema="public", table_name="orders")["id"]
axis = {"columnType": "BASE_AXIS", "sqlExpression": "time", "label": "time", "timeGrain": "P1Y"}
chart = call("chart/data", datasource={"id": dataset, "type": "table"}, queries=[{
    "columns": [axis], "metrics": [{"expressionType": "SQL", "sqlExpression": "sum(total)", "label": "sales"}],
    "filters": [{"col": "time", "op": "TEMPORAL_RANGE", "val": "2000-01-01 : 2200-01-01"}]}])
assert sum(it["sales"] for it in chart["result"][0]["data"]) == 47, chart
