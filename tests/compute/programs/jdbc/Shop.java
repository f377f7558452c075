import java.sql.*;
import java.time.OffsetDateTime;
import java.util.ArrayList;

/** Takes a URL, and a query that ends with a comparison that lacks a number. Prints one line for each result. */
public class Shop {
    public static void main(String[] arguments) throws SQLException {
        try (Connection connection = DriverManager.getConnection(arguments[0])) {
            DatabaseMetaData catalog = connection.getMetaData();
            print(catalog.getSchemas(), "TABLE_SCHEM");
            print(catalog.getTables(null, "public", "%", new String[] {"TABLE", "VIEW"}), "TABLE_NAME", "TABLE_TYPE");
            print(catalog.getColumns(null, "public", "customers", "%"), "COLUMN_NAME", "TYPE_NAME");
            print(catalog.getPrimaryKeys(null, "public", "customers"), "COLUMN_NAME");
            print(catalog.getImportedKeys(null, "public", "customers"), "FK_NAME");
            print(catalog.getIndexInfo(null, "public", "customers", false, true), "INDEX_NAME");
            connection.setAutoCommit(false);
            PreparedStatement join = connection.prepareStatement(arguments[1] + " ?");
            join.setFetchSize(1);
            join.setInt(1, 10);
            print(join.executeQuery(), "name", "tier", "total");
            PreparedStatement typed = connection.prepareStatement("SELECT ? AS time, ? AS price WHERE DATE '2025-06-01' = ?");
            // From the sixth time on, the driver uses a named statement and binary results.
            for (int round = 0; round < 7; round++) {
                OffsetDateTime time = OffsetDateTime.parse("9999-07-01T10:00Z");
                typed.setObject(1, time);
                typed.setBigDecimal(2, new java.math.BigDecimal("19.90"));
                typed.setDate(3, Date.valueOf("2025-06-01"));
                ResultSet rows = typed.executeQuery();
                if (!rows.next() || !rows.getObject(1, OffsetDateTime.class).isEqual(time) || !rows.getString(2).equals("19.90")) {
                    throw new AssertionError(round + ": " + rows.getString(1) + ", " + rows.getString(2));
                }
            }
        }
    }

    static void print(ResultSet rows, String... columns) throws SQLException {
        var values = new ArrayList<String>();
        while (rows.next()) {
            for (String column : columns) {
                values.add(rows.getString(column));
            }
        }
        System.out.println(String.join(" ", values));
    }
}
